// @ts-nocheck
// Commands in an app, and the screen that they share with logs. Both fill their elements themselves, as output comes.

import { address, base64url, connection, path } from "../core/api.js";
import { h, render } from "../core/dom.js";
import { button } from "./widgets.js";

const LINES_MAX = 5000;
const LINE_CHARS_MAX = 4000;
/** Colours and moves of the cursor (ECMA-48), which a page does not follow. */
const ESCAPES = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)|.)/g;

/** The last lines of an output, as one text node. It stays at its end unless the reader has scrolled up. */
export class Screen {
  lines = [""];
  wanted = "";
  isDue = false;

  constructor(element) {
    this.element = element;
  }

  /** `mark` stands before each new line. */
  write(text, mark = "") {
    for (const piece of text
      .replace(ESCAPES, "")
      .replace(/\r\n?/g, "\n")
      .split(/(?<=\n)/)) {
      const line = (this.lines.pop() || mark) + piece.replace("\n", "");
      this.lines.push(line.slice(0, LINE_CHARS_MAX));
      if (piece.endsWith("\n")) this.lines.push("");
    }
    this.lines.splice(0, this.lines.length - LINES_MAX);
    this.show();
  }

  note(text) {
    this.write(`${this.lines.at(-1) && "\n"}${text}\n`);
  }

  show() {
    if (this.isDue) return;
    this.isDue = true;
    setTimeout(() => {
      const { element } = this;
      const isAtEnd = element.scrollHeight - element.scrollTop - element.clientHeight < 24;
      const found = this.lines.filter((line) => line.toLowerCase().includes(this.wanted));
      element.textContent = found.length ? found.join("\n") : `None of the last ${this.lines.length - 1} lines match.`;
      if (isAtEnd) element.scrollTop = element.scrollHeight;
      this.isDue = false;
    }, 50);
  }
}

export const screenElement = (label) => h("pre.screen", { tabindex: 0, role: "group", "aria-label": label, mount() {} });

/** A line starts a command beside a running copy; while that runs, lines are its input. */
export function commands(app) {
  function mount(element) {
    let socket = null;

    function start(line) {
      screen.note(`$ ${line}`);
      const url = address(path`apps/${app}/exec`).href.replace(/^http/, "ws");
      const proof = connection.secret ? [`bearer.${base64url(new TextEncoder().encode(connection.secret))}`] : [];
      const decoders = [null, new TextDecoder(), new TextDecoder()];
      let ending = "cannot connect to a replica to run the command";
      socket = Object.assign(new WebSocket(url, ["onward", ...proof]), { binaryType: "arraybuffer" });
      socket.onopen = () => {
        ending = "the command was interrupted";
        socket.send(JSON.stringify({ start: { words: ["sh", "-c", line] } }));
      };
      socket.onmessage = ({ data }) => {
        if (typeof data !== "string") {
          const bytes = new Uint8Array(data);
          return screen.write(decoders[bytes[0]].decode(bytes.subarray(1), { stream: true }));
        }
        const { exited, failed } = JSON.parse(data);
        ending = failed?.reason ?? `exit status ${exited.status}`;
      };
      socket.onclose = () => {
        screen.note(`(${ending})`);
        socket = null;
        draw();
      };
    }

    function onsubmit(event) {
      event.preventDefault();
      const { line } = event.target.elements;
      if (socket?.readyState === WebSocket.OPEN) {
        screen.note(line.value);
        socket.send(new TextEncoder().encode(`${line.value}\n`));
      } else if (socket || !line.value.trim()) return;
      else start(line.value);
      line.value = "";
      draw();
    }

    function draw() {
      const label = socket ? "Standard input" : "Shell command";
      const input = h("input", {
        name: "line",
        placeholder: label,
        "aria-label": label,
        autocomplete: "off",
        spellcheck: "false",
      });
      const endInput = () => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify({ end: {} }));
      const running = socket && [button("End input", endInput), button("Stop", () => socket.close())];
      render(element, screenElement("Command output"), h("form", { onsubmit }, input, running));
    }

    draw();
    const screen = new Screen(element.querySelector("pre"));
    return () => socket?.close();
  }
  return h("div.output.commands", { key: app, mount });
}
