//! The users, processes and directories of apps on this machine.
