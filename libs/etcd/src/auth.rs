//! The Auth service.

use crate::ResponseHeader;
use crate::message::messages;

messages! {
    AuthStatusResponse {
        header: Option<ResponseHeader> = 1 message;
        enabled: bool = 2 bool;
    }

    AuthenticateResponse {
        header: Option<ResponseHeader> = 1 message;
        token: String = 2 string;
    }

    /// Authenticates a user, or changes the user's password.
    Credentials {
        name: String = 1 string;
        password: String = 2 string;
    }

    UserAddOptions {
        no_password: bool = 1 bool;
    }

    UserAddRequest {
        name: String = 1 string;
        password: String = 2 string;
        options: Option<UserAddOptions> = 3 message;
        hashed_password: String = 4 string, "hashedPassword";
    }

    /// Gets or deletes a user, or adds a role.
    NameRequest {
        name: String = 1 string;
    }

    /// Gets or deletes a role.
    RoleRequest {
        role: String = 1 string;
    }

    UserGrantRoleRequest {
        user: String = 1 string;
        role: String = 2 string;
    }

    UserRevokeRoleRequest {
        name: String = 1 string;
        role: String = 2 string;
    }

    UserListResponse {
        header: Option<ResponseHeader> = 1 message;
        users: Vec<String> = 2 string repeated;
    }

    /// The roles of a user, or all roles.
    RolesResponse {
        header: Option<ResponseHeader> = 1 message;
        roles: Vec<String> = 2 string repeated;
    }

    Permission {
        perm_type: i32 = 1 int32, "permType" ["READ", "WRITE", "READWRITE"];
        key: Vec<u8> = 2 bytes;
        range_end: Vec<u8> = 3 bytes;
    }

    RoleGetResponse {
        header: Option<ResponseHeader> = 1 message;
        perm: Vec<Permission> = 2 message repeated;
    }

    RoleGrantPermissionRequest {
        name: String = 1 string;
        perm: Option<Permission> = 2 message;
    }

    RoleRevokePermissionRequest {
        role: String = 1 string;
        key: Vec<u8> = 2 bytes;
        range_end: Vec<u8> = 3 bytes;
    }
}
