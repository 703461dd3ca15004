//! Conversions to and from [`wire::commands`](crate::wire::commands).

use crate::convert::ConvertFrom;
use crate::wire::commands::TerminalSize;

impl ConvertFrom<TerminalSize> for onward_node::Terminal {
    fn convert_from(TerminalSize { columns, rows }: TerminalSize) -> Self {
        onward_node::Terminal { columns, rows }
    }
}
