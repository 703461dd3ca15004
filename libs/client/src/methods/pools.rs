//! Node pools, for clients.

use crate::endpoints::{
    NODE_POOL_DELETE, NODE_POOL_FORGET, NODE_POOL_GET, NODE_POOL_LIST, NODE_POOL_SCALE, NODE_POOL_SET,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::pools::{Pool, Size, Spec};

/// Node pools.
impl Client {
    pub async fn node_pool_list(&self, page: Paging) -> List<Pool> {
        self.read(NODE_POOL_LIST.call().page(page)).await
    }

    pub async fn node_pool_get(&self, name: &str) -> Answer<Pool> {
        self.read(NODE_POOL_GET.with(&[&name])?).await
    }

    /// Creates or replaces a node pool.
    pub async fn node_pool_set(&self, spec: &Spec, expect: Option<u64>) -> Done {
        let call = NODE_POOL_SET.with(&[&spec.name])?;
        self.call(call.json(spec).if_match(expect)).await
    }

    pub async fn node_pool_scale(&self, name: &str, size: u32) -> Done {
        self.call(NODE_POOL_SCALE.with(&[&name])?.json(&Size { size }))
            .await
    }

    /// Starts to drain and terminate the machines. The pool is removed after the last one.
    pub async fn node_pool_delete(&self, name: &str) -> Done {
        self.call(NODE_POOL_DELETE.with(&[&name])?).await
    }

    /// Removes a node pool immediately, and leaves its machines running.
    pub async fn node_pool_forget(&self, name: &str) -> Done {
        self.call(NODE_POOL_FORGET.with(&[&name])?).await
    }
}
