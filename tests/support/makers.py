"""Management controllers with the habits of their makers: `makers.py CERTIFICATE KEY HABIT...`.

Controller number N is at 127.22.0.N, from 1, and has the Nth habit. `GET /state` tells what became of its machine. `makers.py sushy COUNT`
has Ironic's client start each machine from its disk, which shows that the habits are those that real clients cope with.
"""

import json
import ssl
import sys
import threading
import time
import warnings
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ROOT = "/redfish/v1"
SYSTEM = f"{ROOT}/Systems/1"
CHASSIS = f"{ROOT}/Chassis/1"
SESSIONS = f"{ROOT}/SessionService/Sessions"
TASK = f"{ROOT}/TaskService/Tasks/1"
LOGIN = "Basic bWU6dG9Aa2Vu"  # me:to@ken


def error(status, message):
    details = [{"MessageId": message, "Message": message}]
    return status, {"error": {"code": "Base.1.0.GeneralError", "message": message, "@Message.ExtendedInfo": details}}, {}


class Controller:
    def __init__(self, habit):
        self.habit = habit
        self.power = "Off"
        self.boot = {"BootSourceOverrideTarget": "None", "BootSourceOverrideEnabled": "Disabled", "BootSourceOverrideMode": "UEFI"}
        self.booted = None
        self.sessions = 0
        self.hitches = 0

    def hitch(self, count):
        """True for the first `count` calls."""
        self.hitches += 1
        return self.hitches <= count

    def system(self):
        reset = {"target": f"{SYSTEM}/Actions/ComputerSystem.Reset"}
        if self.habit == "openbmc":
            reset["@Redfish.ActionInfo"] = f"{SYSTEM}/ResetActionInfo"
        else:
            reset["ResetType@Redfish.AllowableValues"] = ["On", "ForceOff", "ForceRestart"]
        system = {
            "@odata.id": SYSTEM,
            "Id": "1",
            "Name": "System",
            "Manufacturer": self.habit,
            "PowerState": self.power,
            "Boot": self.boot | {"BootSourceOverrideTarget@Redfish.AllowableValues": ["None", "Pxe", "Hdd"]},
            "Actions": {"#ComputerSystem.Reset": reset},
        }
        if self.habit == "openbmc":
            system["Links"] = {"Chassis": [{"@odata.id": CHASSIS}]}
        if self.habit == "settings":
            system["@Redfish.Settings"] = {"SettingsObject": {"@odata.id": f"{SYSTEM}/Pending"}}
        return system

    def get(self, path):
        if path == f"{ROOT}/Systems":
            return 200, {"Name": "Systems", "Members": [{"@odata.id": SYSTEM}]}, {}
        if path in (SYSTEM, f"{SYSTEM}/Pending"):
            return 200, self.system(), {"ami": {"ETag": '"7"'}, "huawei": {"ETag": 'W/"7"'}}.get(self.habit, {})
        if path == f"{SYSTEM}/ResetActionInfo":
            return 200, {"Id": "Info", "Name": "Info", "Parameters": [{"Name": "ResetType", "AllowableValues": ["On", "ForceOff", "PowerCycle"]}]}, {}
        if path == CHASSIS:
            return 200, {"Sensors": {"@odata.id": f"{CHASSIS}/Sensors"}}, {}
        if path == f"{CHASSIS}/Sensors":
            return 200, {"Members": [{"@odata.id": f"{path}/Inlet"}], "Members@odata.nextLink": f"{path}?$skip=1"}, {}
        if path == f"{CHASSIS}/Sensors?$skip=1":
            return 200, {"Members": [{"@odata.id": f"{CHASSIS}/Sensors/Outlet"}]}, {}
        if path.startswith(f"{CHASSIS}/Sensors/"):
            return 200, {"Name": path.rsplit("/", 1)[1], "Reading": 22.5, "ReadingUnits": "Cel"}, {}
        if path == TASK:
            return 200, {"Id": "1", "Name": "Task", "TaskState": "Exception", "Messages": [{"Message": "a job is running"}]}, {}
        return error(404, "ResourceMissingAtURI")

    def patch(self, path, headers, boot):
        if self.habit == "ami" and "If-Match" not in headers:
            return error(428, "Ami.1.0.PreconditionHeaderMissing")
        if self.habit in ("ami", "huawei") and headers.get("If-Match") != '"7"':
            return error(412, "Base.1.0.PreconditionFailed")
        if self.habit == "hpe" and "BootSourceOverrideMode" in boot:
            return error(400, "iLO.2.15.PropertyNotWritableOrUnknown")
        if self.habit == "hpe" and self.hitch(1):
            return error(400, "iLO.2.15.UnableToModifyDuringSystemPOST")
        if self.habit == "settings" and path == SYSTEM:
            return error(400, "Base.1.0.PropertyNotWritable")
        if self.habit == "dell" and self.hitch(1):
            return 202, {"@odata.id": TASK, "TaskState": "Running"}, {"Location": TASK}
        if self.habit == "supermicro":
            boot.setdefault("BootSourceOverrideMode", "Legacy")
        self.boot |= boot
        return 204, None, {}

    def reset(self, kind):
        if kind not in ("On", "ForceOff", "PowerCycle" if self.habit == "openbmc" else "ForceRestart"):
            return error(400, "Base.1.0.ActionParameterNotSupported")
        self.power = "Off" if kind == "ForceOff" else "On"
        if self.power == "On":
            self.booted = "{BootSourceOverrideTarget} {BootSourceOverrideMode}".format(**self.boot)
            self.boot["BootSourceOverrideTarget"] = "None"
        return 204, None, {}

    def answer(self, method, path, headers, body):
        if path == "/state":
            return 200, {"power": self.power, "booted": self.booted, "sessions": self.sessions}, {}
        if self.habit == "restarts" and self.hitch(3):
            return 503, None, {"Retry-After": "1"} if self.hitches == 1 else {}
        if not path.endswith("/") and (self.habit == "hpe" or self.habit == "lenovo" and method == "GET"):
            return 308 if self.habit == "hpe" else 301, None, {"Location": path + "/"}
        path = path.rstrip("/")
        if path == ROOT:
            links = {"Systems": {"@odata.id": f"{ROOT}/Systems"}, "Links": {"Sessions": {"@odata.id": SESSIONS}}}
            return 200, {"Id": "Root", "Name": "Root", "RedfishVersion": "1.6.0"} | links, {}
        if (method, path) == ("POST", SESSIONS) and body == {"UserName": "me", "Password": "to@ken"}:
            self.sessions += 1
            return 201, {}, {"X-Auth-Token": "token", "Location": f"{SESSIONS}/1"}
        if headers.get("X-Auth-Token") != "token" and (self.habit == "sessions" or headers.get("Authorization") != LOGIN):
            return error(401, "NoValidSession")
        if method == "DELETE":
            self.sessions -= 1
            return 204, None, {}
        if method == "PATCH":
            return self.patch(path, headers, body["Boot"])
        return self.reset(body["ResetType"]) if method == "POST" else self.get(path)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, told, headers = self.server.controller.answer(self.command, self.path, self.headers, body and json.loads(body))
        told = b"" if told is None else json.dumps(told).encode()
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(told), "Content-Type": "application/json"}).items():
            self.send_header(name, value)
        # sushy asks for that, and would use the connection again unless the answer says so too.
        if self.close_connection:
            self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(told)

    do_GET = do_POST = do_PATCH = do_DELETE = do

    def log_message(self, *_):
        pass


def serve(certificate, key, habits):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    for number, habit in enumerate(habits, 1):
        server = ThreadingHTTPServer((f"127.22.0.{number}", 443), Handler)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        server.controller = Controller(habit)
        threading.Thread(target=server.serve_forever, daemon=True).start()
    print("ready", flush=True)
    time.sleep(3600)


def switch(count):
    import sushy

    warnings.simplefilter("ignore")
    for number in range(1, count + 1):
        with_session = sushy.auth.SessionOrBasicAuth("me", "to@ken")
        system = sushy.Sushy(f"https://127.22.0.{number}", auth=with_session, verify=False).get_system(SYSTEM)
        system.set_system_boot_options(sushy.BootSource.HDD, sushy.BootSourceOverrideEnabled.ONCE)
        system.reset_system(sushy.ResetType.FORCE_OFF)
        system.reset_system(sushy.ResetType.ON)


if sys.argv[1] == "sushy":
    switch(int(sys.argv[2]))
else:
    serve(sys.argv[1], sys.argv[2], sys.argv[3:])
