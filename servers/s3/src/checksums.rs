//! The checksums that clients send with their data, and get back with it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use onward_statemachine::deployments::buckets::{Checksum, Part};
use s3s::checksum::ChecksumHasher;
use s3s::crypto::Checksum as _;
use s3s::{S3Result, crypto, dto, s3_error};

/// A request or a response, which has a field for each algorithm.
pub(crate) trait ChecksumFields: Sized {
    fn fields(&mut self) -> [(&'static str, &mut Option<String>); 10];

    fn take_checksum(&mut self) -> S3Result<Option<Checksum>> {
        let mut given = self.fields().into_iter().filter_map(|(algorithm, value)| {
            Some(Checksum {
                algorithm: algorithm.to_owned(),
                value: value.take()?,
            })
        });
        match (given.next(), given.next()) {
            (first, None) => Ok(first),
            _ => Err(s3_error!(InvalidRequest, "a request can have only one checksum")),
        }
    }

    fn with_checksum(mut self, checksum: Option<&Checksum>) -> Self {
        for (algorithm, field) in self.fields() {
            *field = checksum
                .filter(|it| it.algorithm == algorithm)
                .map(|it| it.value.clone());
        }
        self
    }
}

macro_rules! have_checksum_fields {
    ($($Type:ident),*) => {$(
        impl ChecksumFields for dto::$Type {
            fn fields(&mut self) -> [(&'static str, &mut Option<String>); 10] {
                [
                    ("CRC32", &mut self.checksum_crc32),
                    ("CRC32C", &mut self.checksum_crc32c),
                    ("CRC64NVME", &mut self.checksum_crc64nvme),
                    ("MD5", &mut self.checksum_md5),
                    ("SHA1", &mut self.checksum_sha1),
                    ("SHA256", &mut self.checksum_sha256),
                    ("SHA512", &mut self.checksum_sha512),
                    ("XXHASH128", &mut self.checksum_xxhash128),
                    ("XXHASH3", &mut self.checksum_xxhash3),
                    ("XXHASH64", &mut self.checksum_xxhash64),
                ]
            }
        }
    )*};
}
have_checksum_fields!(
    Checksum,
    CompleteMultipartUploadInput,
    CompleteMultipartUploadOutput,
    CompletedPart,
    CopyObjectResult,
    CopyPartResult,
    GetObjectOutput,
    HeadObjectOutput,
    Part,
    PutObjectInput,
    PutObjectOutput,
    UploadPartInput,
    UploadPartOutput
);

/// Computes nothing without an algorithm.
pub(crate) fn hasher(algorithm: Option<&str>) -> S3Result<ChecksumHasher> {
    let mut hasher = ChecksumHasher::default();
    match algorithm {
        None => {}
        Some("CRC32") => hasher.crc32 = Some(crypto::Crc32::new()),
        Some("CRC32C") => hasher.crc32c = Some(crypto::Crc32c::new()),
        Some("CRC64NVME") => hasher.crc64nvme = Some(crypto::Crc64Nvme::new()),
        Some("MD5") => hasher.md5 = Some(crypto::Md5::new()),
        Some("SHA1") => hasher.sha1 = Some(crypto::Sha1::new()),
        Some("SHA256") => hasher.sha256 = Some(crypto::Sha256::new()),
        Some("SHA512") => hasher.sha512 = Some(crypto::Sha512::new()),
        Some("XXHASH128") => hasher.xxhash128 = Some(crypto::XxHash128::new()),
        Some("XXHASH3") => hasher.xxhash3 = Some(crypto::XxHash3::new()),
        Some("XXHASH64") => hasher.xxhash64 = Some(crypto::XxHash64::new()),
        Some(other) => return Err(s3_error!(InvalidRequest, "unknown checksum algorithm `{other}`")),
    }
    Ok(hasher)
}

/// Only CRCs can be combined from the parts' checksums into the whole object's.
fn crc(algorithm: &str) -> Option<CrcAlgorithm> {
    match algorithm {
        "CRC32" => Some(CrcAlgorithm::Crc32IsoHdlc),
        "CRC32C" => Some(CrcAlgorithm::Crc32Iscsi),
        "CRC64NVME" => Some(CrcAlgorithm::Crc64Nvme),
        _ => None,
    }
}

pub(crate) fn can_combine(algorithm: &str) -> bool {
    crc(algorithm).is_some()
}

pub(crate) fn checksum_type(is_composite: bool) -> dto::ChecksumType {
    dto::ChecksumType::from_static(if is_composite {
        dto::ChecksumType::COMPOSITE
    } else {
        dto::ChecksumType::FULL_OBJECT
    })
}

pub(crate) fn type_of(checksum: Option<&Checksum>) -> Option<dto::ChecksumType> {
    checksum.map(|it| checksum_type(it.value.contains('-')))
}

/// The checksum of the object that has these parts.
pub(crate) fn of_parts(algorithm: &str, is_composite: bool, parts: &[Part]) -> S3Result<Checksum> {
    let bytes_of = |part: &Part| {
        let checksum = part.checksum.as_ref().filter(|it| it.algorithm == algorithm);
        let bytes = checksum.and_then(|it| STANDARD.decode(&it.value).ok());
        bytes.ok_or_else(|| s3_error!(InvalidRequest, "a part has no {algorithm} checksum"))
    };
    let all = parts.iter().map(bytes_of).collect::<S3Result<Vec<_>>>()?;
    let value = match crc(algorithm).filter(|_| !is_composite) {
        Some(crc) => {
            let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            let whole = all
                .iter()
                .zip(parts)
                .fold(0, |whole, (bytes, part)| match part.chunk.size {
                    0 => whole,
                    size => crc_fast::checksum_combine(crc, whole, number(bytes), size),
                });
            STANDARD.encode(&whole.to_be_bytes()[8 - all.first().map_or(0, Vec::len)..])
        }
        None => {
            let mut hasher = hasher(Some(algorithm))?;
            hasher.update(&all.concat());
            let value = hasher.finalize().take_checksum()?.map(|it| it.value);
            format!("{}-{}", value.unwrap_or_default(), parts.len())
        }
    };
    let algorithm = algorithm.to_owned();
    Ok(Checksum { algorithm, value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::Millis;
    use onward_statemachine::deployments::buckets::Chunk;
    use onward_statemachine::files::Digest;

    #[test]
    fn the_crcs_of_parts_combine_to_that_of_the_object() {
        for algorithm in ["CRC32", "CRC32C", "CRC64NVME"] {
            let part = |data: &str| {
                let mut hasher = hasher(Some(algorithm)).unwrap();
                hasher.update(data.as_bytes());
                Part {
                    chunk: Chunk {
                        digest: Digest::of(data.as_bytes()),
                        size: data.len() as u64,
                    },
                    md5: [0; 16],
                    checksum: hasher.finalize().take_checksum().unwrap(),
                    modified_at: Millis(0),
                }
            };
            let combined = of_parts(algorithm, false, &["1234", "56789", ""].map(part)).unwrap();
            assert_eq!(Some(combined), part("123456789").checksum);
        }
    }
}
