//! Data records of objects: the pickle of the class and then that of the state, of protocols 0 to 5.
//!
//! Nothing is built from them. A record is read only as far as it takes to see which objects it refers to.

use crate::compressed::plain;
use crate::pickle::opcodes::{self, *};
use crate::pickle::string;
use crate::value::DecodeError;

/// The objects that a record refers to, strongly, in the same database; each once or more.
///
/// An error means that references may be missing: the record must not be taken for one without any.
pub fn references(record: &[u8]) -> Result<Vec<u64>, DecodeError> {
    let record = &*plain(record)?;
    let mut scan = Scan {
        stack: Vec::with_capacity(16),
        marks: Vec::with_capacity(8),
        memo: Vec::with_capacity(16),
        references: Vec::new(),
        limit: record.len(),
    };
    let mut at = 0;
    // The memo goes on from the first pickle to the second.
    for _ in 0..2 {
        scan.stack.clear();
        scan.marks.clear();
        loop {
            let offset = at;
            let (code, argument) = opcodes::next(record, &mut at)?;
            if code == STOP {
                scan.take(1)
                    .map_err(|rule| DecodeError::Malformed { offset, rule })?;
                break;
            }
            let step = scan.step(code, argument);
            step.map_err(|rule| DecodeError::Malformed { offset, rule })?;
        }
    }
    Ok(scan.references)
}

/// The scanner's knowledge of a value. Byte strings and texts of 8 bytes may be object ids.
#[derive(Clone, Copy)]
enum Token {
    Other,
    Oid(u64),
    /// A tuple whose first element may be an object id.
    Pair(u64),
    /// A list: the form of weak references and of references to another database.
    List,
}

struct Scan {
    stack: Vec<Token>,
    marks: Vec<usize>,
    memo: Vec<Token>,
    references: Vec<u64>,
    /// More values than this cannot have been put into the memo.
    limit: usize,
}

type Step = Result<(), &'static str>;

const TOO_FEW: &str = "pickle stack underflow";

impl Scan {
    #[inline]
    fn step(&mut self, code: u8, argument: &[u8]) -> Step {
        let token = match code {
            PROTO | FRAME | READONLY_BUFFER => return Ok(()),
            BINPUT | LONG_BINPUT | PUT => {
                let key = memo_key(code, argument, 0).map_err(|_| NO_KEY)?;
                return self.put(key as usize);
            }
            MEMOIZE => return self.put(self.memo.len()),
            BINGET | LONG_BINGET | GET => {
                let key = memo_key(code, argument, 0).map_err(|_| NO_KEY)?;
                *self
                    .memo
                    .get(key as usize)
                    .ok_or("the Python pickle refers to a value that it has not defined")?
            }
            SHORT_BINBYTES | BINBYTES | BINBYTES8 | SHORT_BINSTRING | BINSTRING | BINUNICODE
            | SHORT_BINUNICODE | BINUNICODE8 => oid(argument),
            STRING => oid(&string(argument)?),
            MARK => {
                self.marks.push(self.stack.len());
                return Ok(());
            }
            BINPERSID => {
                match self.take(1)? {
                    Token::Oid(oid) | Token::Pair(oid) => self.references.push(oid),
                    Token::List => {}
                    Token::Other => return Err(REFERENCE),
                }
                Token::Other
            }
            PERSID => {
                let Token::Oid(oid) = oid(argument) else {
                    return Err(REFERENCE);
                };
                self.references.push(oid);
                Token::Other
            }
            TUPLE1 | TUPLE2 | TUPLE3 => pair(self.take(usize::from(code - TUPLE1) + 1)?),
            TUPLE => self.take_marked()?.map_or(Token::Other, pair),
            EMPTY_LIST => Token::List,
            LIST => {
                self.take_marked()?;
                Token::List
            }
            APPEND | BUILD => return self.take(1).map(drop),
            SETITEM => return self.take(2).map(drop),
            APPENDS | SETITEMS | ADDITEMS | POP_MARK => return self.take_marked().map(drop),
            DICT | FROZENSET | OBJ | INST => {
                self.take_marked()?;
                Token::Other
            }
            REDUCE | NEWOBJ | STACK_GLOBAL => {
                self.take(2)?;
                Token::Other
            }
            NEWOBJ_EX => {
                self.take(3)?;
                Token::Other
            }
            POP if self.marks.last() == Some(&self.stack.len()) => {
                self.marks.pop();
                return Ok(());
            }
            POP => return self.take(1).map(drop),
            DUP => *self.stack.last().ok_or(TOO_FEW)?,
            _ => Token::Other,
        };
        self.stack.push(token);
        Ok(())
    }

    /// Takes the last values off the stack, and returns the first of them.
    #[inline]
    fn take(&mut self, count: usize) -> Result<Token, &'static str> {
        let from = self.stack.len().checked_sub(count).ok_or(TOO_FEW)?;
        let first = self.stack[from];
        self.stack.truncate(from);
        Ok(first)
    }

    /// Takes the values since the last mark off the stack, and returns the first of them.
    #[inline]
    fn take_marked(&mut self) -> Result<Option<Token>, &'static str> {
        let mark = self.marks.pop().filter(|mark| *mark <= self.stack.len());
        let mark = mark.ok_or(TOO_FEW)?;
        let first = self.stack.get(mark).copied();
        self.stack.truncate(mark);
        Ok(first)
    }

    #[inline]
    fn put(&mut self, key: usize) -> Step {
        let token = *self.stack.last().ok_or(TOO_FEW)?;
        match key.cmp(&self.memo.len()) {
            std::cmp::Ordering::Equal => self.memo.push(token),
            std::cmp::Ordering::Less => self.memo[key] = token,
            std::cmp::Ordering::Greater => {
                if key > self.limit {
                    return Err("a reference ID in the Python pickle is out of range");
                }
                self.memo.resize(key, Token::Other);
                self.memo.push(token);
            }
        }
        Ok(())
    }
}

const NO_KEY: &str = "a reference ID in the Python pickle is not a decimal number";
const REFERENCE: &str =
    "invalid persistent reference: expected an object ID, a tuple that starts with an object ID, or a list";

#[inline]
fn oid(bytes: &[u8]) -> Token {
    match bytes.try_into() {
        Ok(bytes) => Token::Oid(u64::from_be_bytes(bytes)),
        Err(_) => Token::Other,
    }
}

/// The tuple that begins with this.
#[inline]
fn pair(first: Token) -> Token {
    match first {
        Token::Oid(oid) => Token::Pair(oid),
        _ => Token::Other,
    }
}

/// The class of objects whose content is a file beside the storage.
pub const BLOB: &str = "ZODB.blob.Blob";

/// The dotted name of the class, for messages.
pub fn class_name(record: &[u8]) -> Result<String, DecodeError> {
    let record = plain(record)?;
    let (module, name) = class(&record)?;
    Ok(format!(
        "{}.{}",
        String::from_utf8_lossy(module),
        String::from_utf8_lossy(name)
    ))
}

/// The module and the name that the first pickle begins with: as a class, or as two texts for a class that is an object of
/// the database itself.
fn class(record: &[u8]) -> Result<(&[u8], &[u8]), DecodeError> {
    let (mut at, mut module, mut name) = (0, None, None);
    loop {
        let offset = at;
        let (code, argument) = opcodes::next(record, &mut at)?;
        match code {
            GLOBAL | INST => {
                let mut lines = argument.splitn(2, |byte| *byte == b'\n');
                return Ok((lines.next().unwrap_or_default(), lines.next().unwrap_or_default()));
            }
            BINUNICODE | SHORT_BINUNICODE | BINUNICODE8 | BINSTRING | SHORT_BINSTRING | UNICODE => {
                (module, name) = (name, Some(argument));
            }
            STACK_GLOBAL | TUPLE | TUPLE2 if let (Some(module), Some(name)) = (module, name) => {
                return Ok((module, name));
            }
            PROTO | FRAME | MARK | PUT | BINPUT | LONG_BINPUT | MEMOIZE => {}
            _ => {
                let rule = "the ZODB object record does not start with a class name";
                return Err(DecodeError::Malformed { offset, rule });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A `PersistentMapping` that ZODB wrote, with the objects 1, 1 and 2, a weak reference, and two objects of another
    /// database.
    const ROOT: &[u8] = b"\x80\x03cpersistent.mapping\nPersistentMapping\nq\x00.\x80\x03}q\x01X\x04\x00\x00\
        \x00dataq\x02}q\x03(X\x01\x00\x00\x00aq\x04C\x08\x00\x00\x00\x00\x00\x00\x00\x01q\x05cBTrees.Length\
        \nLength\nq\x06\x86q\x07QX\x05\x00\x00\x00againq\x08]q\t(h\x05h\x06\x86q\nQC\x08\x00\x00\x00\x00\
        \x00\x00\x00\x02q\x0bh\x00\x86q\x0cQ\x85q\reX\x04\x00\x00\x00weakq\x0e]q\x0f(X\x01\x00\x00\x00wq\
        \x10h\x05\x85q\x11eQX\x05\x00\x00\x00otherq\x12]q\x13(X\x01\x00\x00\x00mq\x14X\x03\x00\x00\x00twoq\
        \x15C\x08\x00\x00\x00\x00\x00\x00\x00\x01q\x16h\x06\x87q\x17eQh\x14]q\x18(h\x14h\x15C\x08\x00\x00\
        \x00\x00\x00\x00\x00\x00q\x19h\x00\x87q\x1aeQus.";

    /// The objects 258 and 7, and a weak reference, as the pickler of Python 3 writes them in protocol 5.
    const PROTOCOL_5: &[u8] = b"\x80\x05\x95,\x00\x00\x00\x00\x00\x00\x00\x8c\x12persistent.mapping\x94\x8c\
        \x11PersistentMapping\x94\x93\x94.\x80\x05\x95l\x00\x00\x00\x00\x00\x00\x00}\x94\x8c\x04data\x94}\
        \x94(\x8c\x01a\x94C\x08\x00\x00\x00\x00\x00\x00\x01\x02\x94h\x02\x86\x94Q\x8c\x01b\x94C\x08\x00\x00\
        \x00\x00\x00\x00\x00\x07\x94Q\x8c\x01s\x94\x8f\x94(K\x01\x90\x8c\x01f\x94(\x91\x94\x8c\x01w\x94]\
        \x94(h\x0fC\x08\x00\x00\x00\x00\x00\x00\x00\t\x94\x85\x94eQ\x8c\x01y\x94\x96\x02\x00\x00\x00\x00\
        \x00\x00\x00..\x94us.";

    /// The object 7, as Python 2 writes it in protocol 1.
    const PYTHON_2: &[u8] = b"(cpersistent.mapping\nPersistentMapping\nq\x01Ntq\x02.}q\x03U\x04dataq\x04}q\
        \x05U\x01aq\x06(U\x08\x00\x00\x00\x00\x00\x00\x00\x07q\x07cBTrees.Length\nLength\nq\x08tq\tQss.";

    #[test]
    fn strong_references_in_the_same_database_are_found() {
        assert_eq!(references(ROOT), Ok(vec![1, 1, 2]));
        assert_eq!(references(PROTOCOL_5), Ok(vec![258, 7]));
        assert_eq!(references(PYTHON_2), Ok(vec![7]));
        let text =
            b"cBTrees.Length\nLength\n.(S'\\x00\\x00\\x00\\x00\\x00\\x00\\x01\\x02'\nNtQ0P\0\0\0\0\0\0\0\x07\n.";
        assert_eq!(references(text), Ok(vec![258, 7]));
    }

    #[test]
    fn classes_have_names() {
        for record in [ROOT, PROTOCOL_5, PYTHON_2] {
            assert_eq!(
                class_name(record).as_deref(),
                Ok("persistent.mapping.PersistentMapping")
            );
        }
        let class_in_database =
            b"\x80\x03X\x03\x00\x00\x00modq\0X\x01\x00\x00\x00Cq\x01\x86q\x02N\x86q\x03.\x80\x03N.";
        assert_eq!(class_name(class_in_database).as_deref(), Ok("mod.C"));
        let error = class_name(b"K\x01.").expect_err("it has no class");
        assert_eq!(
            error.to_string(),
            "invalid data at byte 0: the ZODB object record does not start with a class name"
        );
    }

    /// References that cannot be read must not look like none.
    #[test]
    fn rubbish_is_an_error() {
        let number = b"cm\nc\n.K\x01Q.";
        let error = references(number).expect_err("a number is no object id");
        assert!(
            error
                .to_string()
                .starts_with("invalid data at byte 8: invalid persistent reference"),
            "{error}"
        );
        assert!(references(b"cm\nc\n.Nr\xff\xff\xff\xff.").is_err());
        for record in [ROOT, PROTOCOL_5, PYTHON_2] {
            for end in 0..record.len() {
                assert!(references(&record[..end]).is_err(), "{end}");
            }
            for at in 0..record.len() {
                let mut record = record.to_vec();
                for byte in (0..=255).step_by(3) {
                    record[at] = byte;
                    let _ = (references(&record), class_name(&record));
                }
            }
        }
    }
}
