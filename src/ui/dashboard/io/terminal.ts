import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import {
  defaultExecTiming,
  type ExecFrame,
  encodeExecFrame,
  execFrameTypes,
  splitExecChunks,
} from "../../../api/contract/console/index.ts";
import { execPath, execSubprotocol, keySubprotocol } from "../../../api/contract/index.ts";
import { taskId } from "../../../lib/index.ts";
import type { RunShell, Shell } from "../page.ts";

/**
 * Connects xterm.js to an exec session over a WebSocket. Loaded with the first shell, since it is
 * larger than the rest of the dashboard.
 */

const bestShell = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];

/** Browser WebSockets have no backpressure, so output is dropped beyond this backlog. */
const maxUnshownBytes = 8 * 1024 * 1024;

export async function runShell(
  key: string,
  ...[shell, { element, onLeave, onOutput, isSpoken }, signal]: Parameters<RunShell>
): Promise<string> {
  signal.throwIfAborted();
  const terminal = new Terminal({
    fontFamily: getComputedStyle(element).fontFamily,
    fontSize: 13,
    minimumContrastRatio: 4.5,
    screenReaderMode: isSpoken.get(),
    scrollback: 5_000,
    theme: { background: "#101216", foreground: "#e8eaed" },
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  const sheets = withoutStyleElements(() => terminal.open(element));
  const observer = new ResizeObserver(() => fit.fit());
  observer.observe(element);
  fit.fit();
  terminal.attachCustomKeyEventHandler(({ ctrlKey, key: pressed }) => {
    if (ctrlKey && pressed === "]") onLeave();
    return !(ctrlKey && pressed === "]");
  });
  isSpoken.subscribe(() => {
    terminal.options.screenReaderMode = isSpoken.get();
  });
  terminal.onWriteParsed(onOutput);
  terminal.focus();

  const socket = new WebSocket(execPath, [execSubprotocol, keySubprotocol + key]);
  signal.addEventListener("abort", () => {
    socket.close();
    observer.disconnect();
    terminal.dispose();
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((each) => !sheets.has(each));
  });
  return await join(socket, terminal, shell).finally(() => socket.close());
}

/** Pipes data both ways until the shell ends. Resolves with a status message. */
function join(socket: WebSocket, terminal: Terminal, { task, container }: Shell): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  const send = (frame: ExecFrame) => {
    if (socket.readyState === WebSocket.OPEN) socket.send(encodeExecFrame(frame));
  };
  const type = (all: Uint8Array) => {
    for (const bytes of splitExecChunks(all)) send({ kind: "input", bytes });
  };
  const size = () => ({ columns: terminal.cols, rows: terminal.rows });
  terminal.onData((text) => type(new TextEncoder().encode(text)));
  terminal.onBinary((text) => type(Uint8Array.from(text, (each) => each.charCodeAt(0))));
  terminal.onResize(() => send({ kind: "resize", size: size() }));
  socket.binaryType = "arraybuffer";
  socket.onopen = () => {
    const target = { taskId: taskId(task.id), container, stdin: true, size: size() };
    const how = { command: bestShell, environment: { TERM: "xterm-256color" }, tty: true };
    send({ kind: "request", request: { kind: "exec", ...target, ...how } });
  };
  socket.onclose = () => resolve("The connection was refused or lost.");

  let unshownBytes = 0;
  let saidAliveMs = 0;
  socket.onmessage = ({ data, timeStamp }: MessageEvent<ArrayBuffer>) => {
    // Heartbeats are sent on receipt, because a hidden tab's timers run only once a minute.
    if (timeStamp - saidAliveMs > defaultExecTiming.heartbeatIntervalMs / 2) {
      saidAliveMs = timeStamp;
      send({ kind: "alive" });
    }
    const view = new DataView(data);
    const octet = view.getUint8(0);
    const body = new Uint8Array(data, 1);
    if (octet === execFrameTypes.exited) resolve(`The shell exited with code ${view.getInt32(1)}.`);
    if (octet === execFrameTypes.error) resolve(JSON.parse(new TextDecoder().decode(body)).message);
    if (
      (octet === execFrameTypes.stdout || octet === execFrameTypes.stderr) &&
      unshownBytes < maxUnshownBytes
    ) {
      unshownBytes += body.byteLength;
      terminal.write(body, () => {
        unshownBytes -= body.byteLength;
      });
      if (unshownBytes >= maxUnshownBytes)
        terminal.write("\r\n[output too fast: some was dropped]\r\n");
    }
  };
  return promise;
}

/**
 * xterm.js creates `<style>` elements, which the Content Security Policy blocks. While `work` runs,
 * it gets inert elements whose text goes into constructed style sheets.
 */
function withoutStyleElements(work: () => void): ReadonlySet<CSSStyleSheet> {
  const sheets = new Set<CSSStyleSheet>();
  const create = document.createElement.bind(document);
  document.createElement = (name: string) => {
    if (name !== "style") return create(name);
    const sheet = new CSSStyleSheet();
    sheets.add(sheet);
    const set = (text: string) => sheet.replaceSync(text);
    return Object.defineProperty(create("template"), "textContent", { set });
  };
  try {
    work();
  } finally {
    Reflect.deleteProperty(document, "createElement");
  }
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, ...sheets];
  return sheets;
}
