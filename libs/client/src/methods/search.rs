//! Search, for clients.

use crate::endpoints::{FILE_FOLDER, KV_FOLDER, SEARCH};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::search::{FolderItem, Matches};

impl Client {
    /// Finds objects by a part of a name or an address.
    pub async fn search(&self, text: &str, limit: usize) -> Answer<Matches> {
        self.read(SEARCH.call().query("q", text).query("limit", limit.to_string()))
            .await
    }
}

/// Folders.
impl Client {
    /// Lists the keys and the folders right below `prefix`.
    pub async fn kv_folder(&self, prefix: &str, page: Paging) -> List<FolderItem> {
        self.read(KV_FOLDER.call().query("prefix", prefix).page(page))
            .await
    }

    /// Lists the files and the folders right below `prefix`.
    pub async fn file_folder(&self, prefix: &str, page: Paging) -> List<FolderItem> {
        self.read(FILE_FOLDER.call().query("prefix", prefix).page(page))
            .await
    }
}
