//! The `Content-Type` of a file, by its extension.

use mime_guess2::Mime;
use std::path::Path;

/// The extensions that `mime_guess2` lacks, or maps to `application/octet-stream` or an obsolete type. Sorted.
const CORRECTIONS: [(&str, &str); 58] = [
    ("adoc", "text/plain"),
    ("amr", "audio/amr"),
    ("bib", "text/x-bibtex"),
    ("cab", "application/vnd.ms-cab-compressed"),
    ("cbor", "application/cbor"),
    ("cbr", "application/vnd.comicbook-rar"),
    ("cbz", "application/vnd.comicbook+zip"),
    ("cer", "application/pkix-cert"),
    ("cjs", "text/javascript"),
    ("dcm", "application/dicom"),
    ("deb", "application/vnd.debian.binary-package"),
    ("diff", "text/x-diff"),
    ("dmg", "application/x-apple-diskimage"),
    ("dwg", "image/vnd.dwg"),
    ("dxf", "image/vnd.dxf"),
    ("efi", "application/efi"),
    ("emf", "image/emf"),
    ("fits", "image/fits"),
    ("gpkg", "application/geopackage+sqlite3"),
    ("ical", "text/calendar"),
    ("ics", "text/calendar"),
    ("ipynb", "application/x-ipynb+json"),
    ("iso", "application/x-iso9660-image"),
    ("java", "text/x-java"),
    ("jsonl", "application/jsonl"),
    ("jsx", "text/javascript"),
    ("jxr", "image/jxr"),
    ("ktx2", "image/ktx2"),
    ("m3u8", "application/vnd.apple.mpegurl"),
    ("m4a", "audio/mp4"),
    ("m4s", "video/iso.segment"),
    ("m4v", "video/mp4"),
    ("map", "application/json"),
    ("mid", "audio/midi"),
    ("msi", "application/x-msi"),
    ("mtl", "model/mtl"),
    ("ndjson", "application/x-ndjson"),
    ("obj", "model/obj"),
    ("otf", "font/otf"),
    ("parquet", "application/vnd.apache.parquet"),
    ("patch", "text/x-diff"),
    ("pkpass", "application/vnd.apple.pkpass"),
    ("psd", "image/vnd.adobe.photoshop"),
    ("rar", "application/vnd.rar"),
    ("rst", "text/prs.fallenstein.rst"),
    ("sqlite", "application/vnd.sqlite3"),
    ("sqlite3", "application/vnd.sqlite3"),
    ("step", "model/step"),
    ("stl", "model/stl"),
    ("stp", "model/step"),
    ("tgz", "application/gzip"),
    ("ts", "video/mp2t"),
    ("usdz", "model/vnd.usdz+zip"),
    ("vcf", "text/vcard"),
    ("wgsl", "text/wgsl"),
    ("wmf", "image/wmf"),
    ("woff", "font/woff"),
    ("zst", "application/zstd"),
];

pub(super) fn of_file(path: &Path) -> Mime {
    let extension = path
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase();
    match CORRECTIONS.binary_search_by_key(&extension.as_str(), |(extension, _)| extension) {
        Ok(index) => CORRECTIONS[index].1.parse().expect("the table has valid types"),
        Err(_) => mime_guess2::from_ext(&extension).first_or_octet_stream(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_get_their_registered_types() {
        for (extension, expected) in CORRECTIONS.into_iter().chain([
            ("ICS", "text/calendar"),
            ("wasm", "application/wasm"),
            ("unheard-of", "application/octet-stream"),
        ]) {
            assert_eq!(
                of_file(Path::new(&format!("a.{extension}"))).to_string(),
                expected
            );
        }
    }
}
