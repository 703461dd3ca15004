//! Spells names and values as the server does, so that a client can compare and display them without a request.

/// A key for display, with control characters, backslashes and invalid UTF-8 escaped.
pub fn key(key: &[u8]) -> String {
    let mut text = String::new();
    for chunk in key.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() || c == '\\' {
                text.extend(c.escape_default());
            } else {
                text.push(c);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// A duration, rounded to the largest unit of which it has at least two.
pub fn duration(ms: u64) -> String {
    let units = [
        (365 * 24 * 3600, "years"),
        (24 * 3600, "days"),
        (3600, "hours"),
        (60, "minutes"),
        (1, "seconds"),
    ];
    for (seconds, name) in units {
        let count = (ms + seconds * 500) / (seconds * 1000);
        if count >= 2 {
            return format!("{count} {name}");
        }
    }
    format!("{ms} ms")
}

/// A MAC address as `52:54:00:ab:cd:ef`, from pairs with `:` or `-`, groups of four with `.`, or bare digits.
pub fn mac_address(text: &str) -> Option<String> {
    let notations = [(':', 2), ('-', 2), ('.', 4), (':', 12)];
    let (separator, _) = notations
        .into_iter()
        .find(|(separator, width)| text.split(*separator).all(|group| group.len() == *width))?;
    let digits = text.replace(separator, "");
    if digits.len() != 12 || !is_hex(&digits) {
        return None;
    }
    let number = u64::from_str_radix(&digits, 16).ok()?;
    Some(hex_pairs(&number.to_be_bytes()[2..]))
}

/// A DHCP identifier as text if it is printable, and otherwise as `01:52:54`. A zero byte before a text is dropped.
pub fn dhcp_identifier(text: &str) -> String {
    let byte = |digits: &str| {
        if digits.len() > 2 || !is_hex(digits) {
            return None;
        }
        u8::from_str_radix(digits, 16).ok()
    };
    let bytes: Option<Vec<u8>> = text.split(':').map(byte).collect();
    let bytes = bytes
        .filter(|bytes| bytes.len() > 1)
        .unwrap_or_else(|| text.into());
    let text = bytes.strip_prefix(&[0]).unwrap_or(&bytes);
    if text.iter().all(|byte| matches!(byte, b' '..=b'~')) {
        String::from_utf8_lossy(text).into_owned()
    } else {
        hex_pairs(&bytes)
    }
}

/// A switch port as `CIRCUIT` or `CIRCUIT@SWITCH`, each part a [`dhcp_identifier`].
pub fn switch_port(text: &str) -> String {
    match text.rsplit_once('@') {
        Some((circuit, switch)) => format!("{}@{}", dhcp_identifier(circuit), dhcp_identifier(switch)),
        None => dhcp_identifier(text),
    }
}

fn is_hex(digits: &str) -> bool {
    digits.bytes().all(|digit| digit.is_ascii_hexdigit())
}

fn hex_pairs(bytes: &[u8]) -> String {
    let pairs: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    pairs.join(":")
}

/// The limits of RFC 1035, section 2.3.4.
const LABEL_BYTES_MAX: usize = 63;
const NAME_BYTES_MAX: usize = 255;

/// A domain name in lower case, without a trailing dot and with unusual bytes as `\DDD`, or why it is invalid.
pub fn domain_name(text: &str) -> Result<String, String> {
    if text == "." {
        return Ok(text.to_owned());
    }
    let Some(labels) = labels(text) else {
        return Err(format!(
            "invalid domain name `{text:.NAME_BYTES_MAX$}`: each label must be 1 to \
             {LABEL_BYTES_MAX} bytes long, and the whole name at most {NAME_BYTES_MAX} bytes"
        ));
    };
    let spell = |byte: &u8| {
        if byte.is_ascii_alphanumeric() || b"-_*/".contains(byte) {
            char::from(byte.to_ascii_lowercase()).to_string()
        } else {
            format!("\\{byte:03}")
        }
    };
    let labels: Vec<String> = labels
        .iter()
        .map(|label| label.iter().map(spell).collect())
        .collect();
    Ok(labels.join("."))
}

/// The unescaped labels of a valid domain name other than the root.
fn labels(text: &str) -> Option<Vec<Vec<u8>>> {
    let relative = text.strip_suffix('.').filter(|rest| !rest.ends_with('\\'));
    let mut bytes = relative.unwrap_or(text).bytes();
    let mut labels = Vec::new();
    let mut label = Vec::new();
    while let Some(byte) = bytes.next() {
        match byte {
            b'.' => labels.push(std::mem::take(&mut label)),
            b'\\' => label.push(match bytes.next()? {
                first @ b'0'..=b'9' => {
                    let digits = [first, bytes.next()?, bytes.next()?];
                    str::from_utf8(&digits).ok()?.parse().ok()?
                }
                escaped => escaped,
            }),
            byte => label.push(byte),
        }
    }
    labels.push(label);
    let length: usize = labels.iter().map(|label| label.len() + 1).sum();
    let labels_fit = labels
        .iter()
        .all(|label| (1..=LABEL_BYTES_MAX).contains(&label.len()));
    (labels_fit && length < NAME_BYTES_MAX).then_some(labels)
}
