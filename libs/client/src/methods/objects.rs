//! Objects, for clients.

use crate::endpoints::{
    OBJECT_ALLOCATE, OBJECT_COMMIT, OBJECT_GET, OBJECT_HEAD, OBJECT_HISTORY, OBJECT_LIST, OBJECT_TRANSACTION,
    OBJECT_TRANSACTIONS,
};
use crate::transport::{Answer, Client, List, Paging};
use crate::wire::objects::{
    Allocate, Allocated, Commit, Committed, Entry, Head, History, Object, Transaction, TransactionDetail,
};

/// Objects.
impl Client {
    /// Reads the head of the object database.
    pub async fn object_head(&self) -> Answer<Head> {
        self.read(OBJECT_HEAD.call()).await
    }

    /// Reads an object as it is, or as the snapshot at `tid` sees it.
    pub async fn object_get(&self, oid: &str, tid: Option<&str>) -> Answer<Object> {
        self.read(OBJECT_GET.with(&[&oid])?.maybe("tid", tid)).await
    }

    /// Lists the objects that exist.
    pub async fn object_list(&self, page: Paging) -> List<Entry> {
        self.read(OBJECT_LIST.call().page(page)).await
    }

    /// Lists the revisions of an object, newest first.
    pub async fn object_history(&self, oid: &str, page: Paging) -> List<History> {
        self.read(OBJECT_HISTORY.with(&[&oid])?.page(page)).await
    }

    /// Lists transactions, newest first.
    pub async fn object_transactions(&self, page: Paging) -> List<Transaction> {
        self.read(OBJECT_TRANSACTIONS.call().page(page)).await
    }

    /// Reads a transaction with what it wrote.
    pub async fn object_transaction(&self, tid: &str) -> Answer<TransactionDetail> {
        self.read(OBJECT_TRANSACTION.with(&[&tid])?).await
    }

    /// Commits a transaction.
    pub async fn object_commit(&self, commit: &Commit) -> Answer<Committed> {
        self.call(OBJECT_COMMIT.call().json(commit)).await
    }

    /// Allocates unused oids.
    pub async fn object_allocate(&self, count: u32) -> Answer<Allocated> {
        let call = OBJECT_ALLOCATE.call();
        self.call(call.json(&Allocate { count })).await
    }
}
