//! Boot templates, for clients.

use crate::endpoints::{
    BOOT_DIFF, BOOT_TEMPLATE_DELETE, BOOT_TEMPLATE_GET, BOOT_TEMPLATE_LIST, BOOT_TEMPLATE_SET,
    BOOT_TEMPLATE_VERSIONS,
};
use crate::transport::path::segment;
use crate::transport::{Answer, Call, Client, Consistency, Done, Error, List, Paging};
use crate::wire::netboot::{Change, Changes, Spec, Template, Versions};

/// Boot templates.
impl Client {
    /// Reads a boot template with its body.
    pub async fn boot_template_get(&self, name: &str) -> Answer<Template> {
        self.read(BOOT_TEMPLATE_GET.with(&[&name])?).await
    }

    /// Lists boot templates, without their bodies.
    pub async fn boot_template_list(&self, page: Paging) -> List<Template> {
        self.read(BOOT_TEMPLATE_LIST.call().page(page)).await
    }

    /// Creates or replaces a boot template.
    pub async fn boot_template_set(&self, template: &Spec, expect: Option<u64>) -> Done {
        let call = BOOT_TEMPLATE_SET.with(&[&template.name])?;
        self.call(call.json(template).if_match(expect)).await
    }

    /// Lists the earlier versions of a boot template, newest first.
    pub async fn boot_template_versions(&self, name: &str) -> Answer<Versions> {
        self.read(BOOT_TEMPLATE_VERSIONS.with(&[&name])?).await
    }

    /// Shows how a manifest would change the boot documents of machines.
    pub async fn boot_diff(&self, change: &Change) -> Answer<Changes> {
        self.read(BOOT_DIFF.call().read_only().json(change)).await
    }

    /// Deletes a boot template.
    pub async fn boot_template_delete(&self, name: &str, expect: Option<u64>) -> Done {
        let call = BOOT_TEMPLATE_DELETE.with(&[&name])?;
        self.call(call.if_match(expect)).await
    }

    /// Renders a machine's boot document of a kind (`ipxe`, `ignition`, `user-data`, `meta-data` or `network-config`),
    /// as its firmware reads it. Firmware is answered from the replica of the node that it asks; this is a read like
    /// any other, with this client's consistency and as of its revision.
    pub async fn boot_template_render(&self, serial: &str, kind: &str) -> Result<Vec<u8>, Error> {
        let serial = segment("a valid serial number", serial)?;
        let path = match kind {
            "ipxe" | "ignition" => format!("/boot/v1/{kind}/{serial}"),
            document => format!(
                "/boot/v1/cloud-init/{serial}/{}",
                segment("a valid boot template kind", document)?
            ),
        };
        let mut call = Call::get(path);
        if self.consistency() == Consistency::Linearizable {
            call = call.query("consistency", "linearizable");
        }
        self.read_bytes(call).await
    }
}
