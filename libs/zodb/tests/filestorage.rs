//! `Data.fs` files of ZODB's own FileStorage, read and written. `data/make.py` made them.

use onward_zodb::filestorage::{
    Damage, Data, ReadError, Reader, Record, Transaction, WriteError, Writer, summarize,
};
use std::fmt::Write;

const EVERYTHING: &[u8] = include_bytes!("data/everything.fs");
const PACKED: &[u8] = include_bytes!("data/packed.fs");

/// All whole transactions from where the reader is, and how it ended.
fn read(reader: &mut Reader<&[u8]>) -> (Vec<(Transaction, Vec<Record>)>, Option<ReadError>) {
    let mut whole = Vec::new();
    loop {
        match next(reader) {
            Ok(Some(transaction)) => whole.push(transaction),
            Ok(None) => return (whole, None),
            Err(error) => return (whole, Some(error)),
        }
    }
}

fn next(reader: &mut Reader<&[u8]>) -> Result<Option<(Transaction, Vec<Record>)>, ReadError> {
    let Some(transaction) = reader.transaction()? else {
        return Ok(None);
    };
    let mut records = Vec::new();
    while let Some(record) = reader.record()? {
        records.push(record);
    }
    Ok(Some((transaction, records)))
}

fn sound(file: &[u8]) -> Vec<(Transaction, Vec<Record>)> {
    let (transactions, error) = read(&mut Reader::new(file).expect("it is a Data.fs"));
    assert!(error.is_none(), "{error:?}");
    transactions
}

fn written(transactions: &[(Transaction, Vec<Record>)]) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new()).expect("memory takes it");
    for (transaction, records) in transactions {
        writer.write(transaction, records).expect("it was read");
    }
    writer.into_inner()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("memory takes it");
        text
    })
}

/// As `make.py` lists a file.
fn listing(transactions: &[(Transaction, Vec<Record>)]) -> String {
    let mut text = String::new();
    for (transaction, records) in transactions {
        write!(
            text,
            "txn {:016x} '{}'",
            transaction.tid,
            char::from(transaction.status)
        )
        .expect("memory takes it");
        for field in [
            &transaction.user,
            &transaction.description,
            &transaction.extension,
        ] {
            text += " ";
            text += if field.is_empty() {
                "-".to_owned()
            } else {
                hex(field)
            }
            .as_str();
        }
        text += "\n";
        for Record { oid, data } in records {
            let data = match data {
                Data::Bytes(data) => format!("data {}", hex(data)),
                Data::Same(tid) => format!("from {tid:016x}"),
                Data::Gone => "gone".to_owned(),
            };
            writeln!(text, "obj {oid:016x} {data}").expect("memory takes it");
        }
    }
    text
}

#[test]
fn reads_what_filestorage_reads() {
    assert_eq!(listing(&sound(EVERYTHING)), include_str!("data/everything.txt"));
    assert_eq!(listing(&sound(PACKED)), include_str!("data/packed.txt"));
}

#[test]
fn writes_what_filestorage_wrote() {
    assert_eq!(hex(&written(&sound(EVERYTHING))), hex(EVERYTHING));
    // A pack forgets which record was the one before, so only the content is the same.
    assert_eq!(sound(&written(&sound(PACKED))), sound(PACKED));
}

#[test]
fn a_file_is_summarized() {
    let summary = summarize(EVERYTHING).expect("it is a Data.fs");
    let transactions = sound(EVERYTHING);
    assert_eq!(summary.transactions, transactions.len());
    assert_eq!(
        summary.records,
        transactions.iter().map(|(_, records)| records.len()).sum()
    );
    assert_eq!(summary.objects, 6);
    let records = transactions.iter().flat_map(|(_, records)| records);
    let lengths = records.filter_map(|record| match &record.data {
        Data::Bytes(data) => Some(data.len() as u64),
        Data::Same(_) | Data::Gone => None,
    });
    assert_eq!(
        summary.classes.iter().map(|class| class.bytes).sum::<u64>(),
        lengths.sum()
    );
    assert_eq!(summary.first_tid, Some(transactions[0].0.tid));
    assert_eq!(summary.last.end, EVERYTHING.len() as u64);
    assert!(summary.damage.is_none());
}

#[test]
fn files_without_transactions_are_sound() {
    for file in [&b""[..], b"FS30", b"FS21"] {
        assert_eq!(sound(file), []);
    }
    let error = Reader::new(&b"SQLite format 3"[..]).err().expect("it is none");
    assert_eq!(
        error.to_string(),
        "not a Data.fs file: expected the header FS21 or FS30, found `SQLi`"
    );
    let compressed = Reader::new(&b"\x1f\x8b\x08\x00"[..]).err();
    assert!(compressed.is_some_and(|error| error.to_string().contains("gunzip")));
}

/// Wherever a crash cut the file off, the whole transactions are read.
#[test]
fn a_file_may_be_cut_off_anywhere() {
    let whole = sound(EVERYTHING);
    let ends: Vec<u64> = (0..=whole.len())
        .map(|count| written(&whole[..count]).len() as u64)
        .collect();
    for length in 4..=EVERYTHING.len() {
        let (transactions, error) = read(&mut Reader::new(&EVERYTHING[..length]).expect("it is a Data.fs"));
        let count = ends.partition_point(|end| *end <= length as u64) - 1;
        assert_eq!(transactions, whole[..count]);
        match error {
            None => assert_eq!(ends[count], length as u64),
            Some(ReadError::CutOff { position, sound }) => {
                assert_eq!((position, sound.end), (ends[count], ends[count]));
                assert_eq!(
                    sound.tid,
                    transactions.last().map_or(0, |(transaction, _)| transaction.tid)
                );
            }
            Some(error) => panic!("cut off at {length}: {error}"),
        }
    }
}

/// An error, or other texts and data than before, but never other transactions.
#[test]
fn any_byte_may_be_wrong() {
    let whole = sound(EVERYTHING);
    for at in 4..EVERYTHING.len() {
        for flip in [0x01, 0x43, 0x80, 0xff] {
            let mut file = EVERYTHING.to_vec();
            file[at] ^= flip;
            let mut reader = Reader::new(&file[..]).expect("the beginning is as it was");
            let (mut transactions, mut error) = read(&mut reader);
            if error.is_none() {
                assert_eq!(transactions.len(), whole.len());
            }
            while error.is_some() && reader.recover().expect("memory can be read").is_some() {
                let (more, next) = read(&mut reader);
                transactions.extend(more);
                error = next;
            }
            let mut known = whole
                .iter()
                .map(|(transaction, records)| (transaction.tid, records.len()));
            // Nothing repeats the tid of a transaction without records.
            transactions.retain(|(_, records)| !records.is_empty());
            for (transaction, records) in transactions {
                assert!(
                    known.any(|found| found == (transaction.tid, records.len())),
                    "byte {at}"
                );
            }
        }
    }
}

/// The second transaction is damaged, so that the undo of its undo has nothing to point at. Independent transactions
/// are still found.
#[test]
fn reading_goes_on_behind_damage() {
    let whole = sound(EVERYTHING);
    let (begin, end) = (written(&whole[..1]).len(), written(&whole[..2]).len());
    let mut file = EVERYTHING.to_vec();
    file[end - 1] ^= 1;
    let mut reader = Reader::new(&file[..]).expect("it is a Data.fs");
    let (transactions, error) = read(&mut reader);
    assert_eq!(transactions, whole[..1]);
    let length = end - begin - 8;
    assert_eq!(
        error.expect("it is damaged").to_string(),
        format!(
            "corrupt data at byte {}: transaction length mismatch: {length} in the header, {} in the \
             trailer; the last valid transaction is 0405ed5817777777, which ends at byte {begin}",
            end - 8,
            length ^ 1,
        )
    );
    assert_eq!(reader.recover().expect("memory can be read"), Some(end as u64));
    let (transactions, error) = read(&mut reader);
    assert_eq!(transactions, whole[2..3]);
    let pointer = |error| {
        matches!(
            error,
            Some(ReadError::Damaged {
                damage: Damage::Pointer(_),
                ..
            })
        )
    };
    assert!(pointer(error));
    let mut found = Vec::new();
    while reader.recover().expect("memory can be read").is_some() {
        found.extend(read(&mut reader).0);
    }
    // The undo of the deletion points at the undo of the undo, and so on.
    let lost = [
        0x0405_ed5d_1777_7777,
        0x0405_ed60_1777_7777,
        0x0405_ed67_1777_7777,
    ];
    let expected: Vec<_> = whole[4..]
        .iter()
        .filter(|(transaction, _)| !lost.contains(&transaction.tid))
        .cloned()
        .collect();
    assert_eq!(found, expected);
}

/// FileStorage marks a transaction with `c` until it is finished.
#[test]
fn an_unfinished_transaction_is_ignored_at_the_end_only() {
    let whole = sound(EVERYTHING);
    let last = written(&whole[..whole.len() - 1]).len();
    for (begin, at_end) in [(4, false), (last, true)] {
        let mut file = EVERYTHING.to_vec();
        file[begin + 16] = b'c';
        let (_, error) = read(&mut Reader::new(&file[..]).expect("it is a Data.fs"));
        match error {
            Some(ReadError::CutOff { position, .. }) => assert!(at_end && position == begin as u64),
            Some(ReadError::Damaged {
                damage: Damage::Unfinished,
                ..
            }) => assert!(!at_end),
            other => panic!("{other:?}"),
        }
    }
}

/// A length of 2^60 bytes must not be believed.
#[test]
fn lengths_reserve_no_memory() {
    let mut file = b"FS30".to_vec();
    let (tid, length) = (1u64.to_be_bytes(), (1u64 << 60).to_be_bytes());
    file.extend([&tid[..], &length, b" ", &[0; 6]].concat());
    let record = [
        &[0; 8][..],
        &tid,
        &[0; 8],
        &4u64.to_be_bytes(),
        &[0; 2],
        &((1u64 << 60) - 100).to_be_bytes(),
    ]
    .concat();
    file.extend(record);
    let (transactions, error) = read(&mut Reader::new(&file[..]).expect("it is a Data.fs"));
    assert_eq!(transactions, []);
    assert!(matches!(error, Some(ReadError::CutOff { position: 4, .. })));
}

#[test]
fn the_writer_refuses_what_the_format_cannot_hold() {
    let transaction = |tid| Transaction {
        tid,
        status: b' ',
        user: vec![],
        description: vec![],
        extension: vec![],
    };
    let record = |data| Record { oid: 1, data };
    let error = |transaction: &Transaction, records: &[Record]| {
        let mut writer = Writer::new(Vec::new()).expect("memory takes it");
        let written = writer.write(transaction, records);
        written.expect_err("it cannot be written").to_string()
    };
    assert_eq!(
        error(&transaction(0), &[]),
        "transaction 0000000000000000 cannot follow 0000000000000000: transaction IDs must increase"
    );
    assert_eq!(
        error(
            &Transaction {
                user: vec![0; 65536],
                ..transaction(1)
            },
            &[]
        ),
        "transaction user too long: 65536 bytes (maximum 65535)"
    );
    assert_eq!(
        error(
            &Transaction {
                status: b'c',
                ..transaction(1)
            },
            &[]
        ),
        "invalid transaction status `c` (expected a space or `p`)"
    );
    assert_eq!(
        error(&transaction(2), &[record(Data::Same(1))]),
        "object 0000000000000001 refers back to transaction 0000000000000001, which does not contain that \
         object"
    );
    assert_eq!(
        error(&transaction(2), &[record(Data::Bytes(Default::default()))]),
        "object 0000000000000001 is empty, which the Data.fs format does not support"
    );
    let mut writer = Writer::new(Vec::new()).expect("memory takes it");
    writer.begin(&transaction(1), 51).expect("it is announced only");
    writer.record(&record(Data::Gone)).expect("it fits");
    assert!(matches!(writer.finish(), Err(WriteError::Length(1))));
    let second = writer.record(&record(Data::Gone));
    assert!(matches!(second, Err(WriteError::Length(1))));
}
