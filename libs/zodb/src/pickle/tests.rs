//! The literals were written by Python: with `ZODB._compat.dumps` where extensions are stored, else with the encoder of ZEO.

use super::*;
use crate::Encoding;
use crate::value::tests::{seeded, values};
use proptest::prelude::*;

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

fn raw(bytes: &'static [u8]) -> Value {
    Value::Bytes(Bytes::from_static(bytes))
}

fn dict<const N: usize>(pairs: [(&str, Value); N]) -> Value {
    Value::Dict(pairs.into_iter().map(|(key, value)| (text(key), value)).collect())
}

fn ints(numbers: &[i64]) -> Vec<Value> {
    numbers.iter().copied().map(Value::Int).collect()
}

/// Extensions that Python stored are read, and written back identically.
#[test]
fn extensions_are_stored_as_python_does() {
    let stored: [(&[u8], Value); 5] = [
        (b"\x80\x03}q\x00.", dict([])),
        (
            b"\x80\x03}q\x00X\x01\x00\x00\x00aq\x01K\x01s.",
            dict([("a", Value::Int(1))]),
        ),
        (
            b"\x80\x03}q\x00(X\x04\x00\x00\x00pathq\x01X\x02\x00\x00\x00/aq\x02X\x04\x00\x00\x00sizeq\x03M,\
                \x01X\x03\x00\x00\x00bigq\x04\x8a\x06\x00\x00\x00\x00\x00\x01X\x03\x00\x00\x00negq\x05J\xff\
                \xff\xff\xffX\x03\x00\x00\x00rawq\x06C\x02\x00\xffq\x07X\x02\x00\x00\x00okq\x08\x88X\x04\
                \x00\x00\x00noneq\tNX\x05\x00\x00\x00ratioq\nG?\xe0\x00\x00\x00\x00\x00\x00X\x04\x00\x00\
                \x00listq\x0b]q\x0c(X\x01\x00\x00\x00aq\rh\r]q\x0e)eX\x06\x00\x00\x00nestedq\x0f}q\x10h\r(K\
                \x01K\x02K\x03K\x04tq\x11su.",
            dict([
                ("path", text("/a")),
                ("size", Value::Int(300)),
                ("big", Value::Int(1 << 40)),
                ("neg", Value::Int(-1)),
                ("raw", raw(b"\0\xff")),
                ("ok", Value::Bool(true)),
                ("none", Value::None),
                ("ratio", Value::Float(0.5)),
                (
                    "list",
                    Value::List(vec![
                        text("a"),
                        text("a"),
                        Value::List(vec![]),
                        Value::Tuple(vec![]),
                    ]),
                ),
                ("nested", dict([("a", Value::Tuple(ints(&[1, 2, 3, 4])))])),
            ]),
        ),
        (
            b"\x80\x03}q\x00(X\x01\x00\x00\x00sq\x01cbuiltins\nset\nq\x02]q\x03K\x07a\x85q\x04Rq\x05X\x01\
                \x00\x00\x00fq\x06cbuiltins\nfrozenset\nq\x07]q\x08K\x07a\x85q\tRq\nu.",
            dict([("s", Value::Set(ints(&[7]))), ("f", Value::FrozenSet(ints(&[7])))]),
        ),
        (
            b"\x80\x03]q\x00(\x8a\t\x00\x00\x00\x00\x00\x00\x00\x00\x01\x8a\t\xff\xff\xff\xff\xff\xff\xff\
                \x7f\xff\x8a\x08\x00\x00\x00\x00\x00\x00\x00\x80K\xffM\x00\x01J\x00\x00\x01\x00J\x7f\xff\
                \xff\xff\x8a\x05\x00\x00\x00\x80\x00e.",
            Value::List(
                [
                    vec![
                        Value::Long(Bytes::from_static(b"\0\0\0\0\0\0\0\0\x01")),
                        Value::Long(Bytes::from_static(b"\xff\xff\xff\xff\xff\xff\xff\x7f\xff")),
                    ],
                    ints(&[i64::MIN, 255, 256, 65536, -129, 1 << 31]),
                ]
                .concat(),
            ),
        ),
    ];
    for (pickle, value) in stored {
        assert_eq!(loads(pickle).as_ref(), Ok(&value));
        assert_eq!(
            dumps(&value).escape_ascii().to_string(),
            pickle.escape_ascii().to_string()
        );
    }
}

#[test]
fn long_lists_and_dicts_are_written_in_batches_as_python_does() {
    let list = dumps(&Value::List(ints(&[0; 1001])));
    assert!(list.ends_with(b"K\0K\0e(K\0e."));
    let dict = dumps(&Value::Dict(vec![(Value::Int(0), Value::None); 1000]));
    assert!(dict.ends_with(b"K\0NK\0Nu(u."));
}

/// Protocols 0, 1 and 2 of `{'user': 'me', 'n': 300, 'long': 2**40, 'bin': b'\0\xe9', 's': [shared, shared], 'f': 1.5,
/// 't': True, 'u': 'é\n\\€😀'}` with `shared = ['x']`.
#[test]
fn old_protocols_are_read() {
    let shared = Value::List(vec![text("x")]);
    let expected = dict([
        ("user", text("me")),
        ("n", Value::Int(300)),
        ("long", Value::Int(1 << 40)),
        ("bin", raw(b"\0\xe9")),
        ("s", Value::List(vec![shared.clone(), shared])),
        ("f", Value::Float(1.5)),
        ("t", Value::Bool(true)),
        ("u", text("é\n\\€😀")),
    ]);
    let pickles: [&[u8]; 3] = [
        b"(dp0\nVuser\np1\nVme\np2\nsVn\np3\nL300L\nsVlong\np4\nL1099511627776L\nsVbin\np5\nc_codecs\nencod\
            e\np6\n(V\x00\xe9\np7\nVlatin1\np8\ntp9\nRp10\nsVs\np11\n(lp12\n(lp13\nVx\np14\naag13\nasVf\np1\
            5\nF1.5\nsVt\np16\nI01\nsVu\np17\nV\xe9\\u000a\\u005c\\u20ac\\U0001f600\np18\ns.",
        b"}q\x00(X\x04\x00\x00\x00userq\x01X\x02\x00\x00\x00meq\x02X\x01\x00\x00\x00nq\x03M,\x01X\x04\x00\
            \x00\x00longq\x04L1099511627776L\nX\x03\x00\x00\x00binq\x05c_codecs\nencode\nq\x06(X\x03\x00\
            \x00\x00\x00\xc3\xa9q\x07X\x06\x00\x00\x00latin1q\x08tq\tRq\nX\x01\x00\x00\x00sq\x0b]q\x0c(]q\r\
            X\x01\x00\x00\x00xq\x0eah\reX\x01\x00\x00\x00fq\x0fG?\xf8\x00\x00\x00\x00\x00\x00X\x01\x00\x00\
            \x00tq\x10I01\nX\x01\x00\x00\x00uq\x11X\x0b\x00\x00\x00\xc3\xa9\n\\\xe2\x82\xac\xf0\x9f\x98\x80\
            q\x12u.",
        b"\x80\x02}q\x00(X\x04\x00\x00\x00userq\x01X\x02\x00\x00\x00meq\x02X\x01\x00\x00\x00nq\x03M,\x01X\
            \x04\x00\x00\x00longq\x04\x8a\x06\x00\x00\x00\x00\x00\x01X\x03\x00\x00\x00binq\x05c_codecs\nenc\
            ode\nq\x06X\x03\x00\x00\x00\x00\xc3\xa9q\x07X\x06\x00\x00\x00latin1q\x08\x86q\tRq\nX\x01\x00\
            \x00\x00sq\x0b]q\x0c(]q\rX\x01\x00\x00\x00xq\x0eah\reX\x01\x00\x00\x00fq\x0fG?\xf8\x00\x00\x00\
            \x00\x00\x00X\x01\x00\x00\x00tq\x10\x88X\x01\x00\x00\x00uq\x11X\x0b\x00\x00\x00\xc3\xa9\n\\\xe2\
            \x82\xac\xf0\x9f\x98\x80q\x12u.",
    ];
    for pickle in pickles {
        assert_eq!(loads(pickle).as_ref(), Ok(&expected));
    }
}

/// As Python 2 writes them: with byte strings that are text, mostly.
#[test]
fn extensions_of_python_2_are_read() {
    let expected = dict([
        ("user", text("it's")),
        ("raw", raw(b"\n\xe9")),
        ("n", Value::Int(7)),
    ]);
    let pickles: [&[u8]; 2] = [
        b"(dp1\nS'user'\np2\nS\"it's\"\np3\nsS'raw'\np4\nS'\\n\\xe9'\np5\nsS'n'\np6\nI7\ns.",
        b"}q\x01(U\x04userq\x02T\x04\x00\x00\x00it'sq\x03U\x03rawq\x04U\x02\n\xe9q\x05U\x01nK\x07u.",
    ];
    for pickle in pickles {
        assert_eq!(loads(pickle).as_ref(), Ok(&expected));
    }
}

#[test]
fn messages_of_clients_are_read_and_written_the_same() {
    let oid = raw(b"\0\0\0\0\0\0\0\x05");
    let pair = Value::Tuple(vec![oid.clone(), oid]);
    let load = Value::Tuple(vec![pair.clone(), Value::Bool(false), text("loadBefore"), pair]);
    let extension = dict([
        ("a", Value::List(vec![Value::Int(1), Value::Tuple(ints(&[2]))])),
        ("b", text("t")),
    ]);
    let begin = |extension| {
        let id = Value::Int(140_000_000_000_000);
        let arguments = vec![id, raw(b"u"), raw(b"d"), extension, Value::None, text(" ")];
        Value::Tuple(vec![
            Value::Int(0),
            Value::Bool(true),
            text("tpc_begin"),
            Value::Tuple(arguments),
        ])
    };
    let messages: [(&[u8], Value); 2] = [
        (
            b"\x80\x03(C\x08\x00\x00\x00\x00\x00\x00\x00\x05C\x08\x00\x00\x00\x00\x00\x00\x00\x05\x86\x89X\
                \n\x00\x00\x00loadBeforeC\x08\x00\x00\x00\x00\x00\x00\x00\x05C\x08\x00\x00\x00\x00\x00\x00\
                \x00\x05\x86t.",
            load,
        ),
        (
            b"\x80\x03(K\x00\x88X\t\x00\x00\x00tpc_begin(\x8a\x06\x00\xc0DJT\x7fC\x01uC\x01d}(X\x01\x00\x00\
                \x00a](K\x01K\x02\x85eX\x01\x00\x00\x00bX\x01\x00\x00\x00tuNX\x01\x00\x00\x00 tt.",
            begin(extension),
        ),
    ];
    for (pickle, value) in messages {
        let message = Bytes::from_static(pickle);
        assert_eq!(Encoding::Pickle.decode(&message).as_ref(), Ok(&value));
        let mut written = Vec::new();
        Encoding::Pickle.encode(&value, &mut written);
        assert_eq!(
            written.escape_ascii().to_string(),
            pickle.escape_ascii().to_string()
        );
    }
}

/// A subclass of dict as an extension, and Zope's filter of `undoInfo`.
#[test]
fn the_objects_of_clients_are_read() {
    let subclass = b"\x80\x03cbuiltins\ndict\nX\x03\x00\x00\x00fooK\x01\x86\x85\x85R.";
    assert_eq!(loads(subclass), Ok(dict([("foo", Value::Int(1))])));
    let filter = b"\x80\x03cZopeUndo.Prefix\nPrefix\n)\x81}(X\x06\x00\x00\x00lengthK\x02X\x04\x00\x00\x00pa\
        th](X\x00\x00\x00\x00X\x01\x00\x00\x00aeub.";
    let value = Value::Prefix(vec![String::new(), "a".to_owned()]);
    assert_eq!(loads(filter).as_ref(), Ok(&value));
    let mut written = Vec::new();
    encode(&value, &mut written);
    assert_eq!(written, filter);
}

#[test]
fn errors_name_what_was_found_and_where() {
    let deep = [&b"\x80\x03)"[..], &[opcodes::TUPLE1; 101], b"."].concat();
    let cases: [(&[u8], &str); 9] = [
        (b"\x80\x03K", "unexpected end of data at byte 3"),
        (b"\x80\x03B\xff\xff\xff\xff.", "unexpected end of data at byte 8"),
        (b"N.N", "unexpected trailing data at byte 2 (1 bytes)"),
        (b"\x80\x03N0.", "unsupported opcode 0x30 (POP) at byte 3"),
        (b"N\xff", "unsupported opcode 0xff (unknown) at byte 1"),
        (
            b"cos\nsystem\n.",
            "type `os.system` at byte 0 is not allowed; only basic built-in types are supported",
        ),
        (
            b"]q\x00h\x00a.",
            "invalid data at byte 5: recursive values are not supported",
        ),
        (
            b"(K\x01\x85.",
            "invalid data at byte 4: the Python pickle must contain exactly one top-level value",
        ),
        (
            &deep,
            "values are nested too deeply at byte 103 (maximum 100 levels)",
        ),
    ];
    for (pickle, message) in cases {
        let error = loads(pickle).expect_err(message);
        assert_eq!(error.to_string(), message);
    }
}

/// Each level holds the one before it twice: 2^60 values in 300 bytes.
#[test]
fn a_small_pickle_does_not_unfold_to_a_huge_value() {
    let levels = (0..60).flat_map(|level: u8| [b'h', level, b'h', level, opcodes::TUPLE2, b'q', level + 1]);
    let pickle: Vec<u8> = b")q\0".iter().copied().chain(levels).chain(*b".").collect();
    let error = loads(&pickle).expect_err("it is too large");
    assert!(
        error.to_string().contains("repeated references are expanded"),
        "{error}"
    );
}

proptest! {
    #![proptest_config(seeded(128))]
    #[test]
    fn reads_what_it_writes(value in values(true)) {
        prop_assert_eq!(loads(&dumps(&value)), Ok(value.clone()));
        let mut message = Vec::new();
        encode(&value, &mut message);
        prop_assert_eq!(decode(&message.into()), Ok(value.clone()));
    }

    #[test]
    fn survives_rubbish(value in values(true), at in any::<prop::sample::Index>(), byte in any::<u8>(), rubbish: Vec<u8>) {
        let _ = loads(&rubbish);
        let mut pickle = dumps(&value);
        let at = at.index(pickle.len());
        prop_assert!(loads(&pickle[..at]).is_err());
        pickle[at] = byte;
        let _ = loads(&pickle);
    }
}
