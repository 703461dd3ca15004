//! Drivers that run instances as processes, containers and static sites.
