//! Conversions to and from [`wire::storages`](crate::wire::storages).

use crate::convert::{Convert, ConvertFrom, time};
use crate::wire::storages::{Blob, Settings, Storage};
use onward_statemachine::objects::{self, About, Head};

impl ConvertFrom<Settings> for objects::Settings {
    fn convert_from(settings: Settings) -> Self {
        objects::Settings {
            quota: settings.quota_mib.map(|mib| mib.saturating_mul(1 << 20)),
            history_ms: settings.history_s.map(|seconds| seconds.saturating_mul(1000)),
            keep_unreferenced: settings.keep_unreferenced,
        }
    }
}

impl ConvertFrom<objects::Settings> for Settings {
    fn convert_from(settings: objects::Settings) -> Self {
        Settings {
            quota_mib: settings.quota.map(|bytes| bytes >> 20),
            history_s: settings.history_ms.map(|ms| ms / 1000),
            keep_unreferenced: settings.keep_unreferenced,
        }
    }
}

impl ConvertFrom<(About, Head)> for Storage {
    fn convert_from((about, head): (About, Head)) -> Self {
        let exists = head.tid != objects::Tid::NONE;
        Storage {
            name: about.name,
            objects: head.objects,
            revisions: about.revisions,
            bytes: about.bytes,
            tid: head.tid.to_string(),
            last_commit: exists.then(|| time(head.tid.time())),
            packed: about.packed.to_string(),
            packing: about.pack.is_some(),
            importing: about.imported_at.is_some(),
            settings: about.settings.convert(),
            created: about.created.0,
        }
    }
}

impl ConvertFrom<(objects::RevisionOf, objects::Blob)> for Blob {
    fn convert_from(((oid, tid), blob): (objects::RevisionOf, objects::Blob)) -> Self {
        Blob {
            oid: oid.to_string(),
            tid: tid.to_string(),
            size: blob.size,
            digest: blob.digest.to_string(),
        }
    }
}
