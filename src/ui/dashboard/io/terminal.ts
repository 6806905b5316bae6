import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import {
  defaultExecTiming,
  type ExecFrame,
  encodeExecFrame,
  execFrameTypes,
  splitExecChunks,
} from "../../../api/contract/exec/index.ts";
import { execPath, execSubprotocol, keySubprotocol } from "../../../api/contract/index.ts";
import { taskId } from "../../../lib/index.ts";
import type { RunShell, Shell } from "../context.ts";

/**
 * Connects xterm.js to an exec session over a WebSocket. Loaded with the first shell, since it is
 * larger than the rest of the dashboard.
 */

const shellCommand = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];

/** Browser WebSockets have no backpressure, so output is dropped beyond this backlog. */
const maxBacklogBytes = 8 * 1024 * 1024;

export async function runShell(
  key: string,
  ...[shell, { element, onLeave, onOutput, screenReaderMode }, signal]: Parameters<RunShell>
): Promise<string> {
  signal.throwIfAborted();
  const terminal = new Terminal({
    fontFamily: getComputedStyle(element).fontFamily,
    fontSize: 13,
    minimumContrastRatio: 4.5,
    screenReaderMode: screenReaderMode.get(),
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
  screenReaderMode.subscribe(() => {
    terminal.options.screenReaderMode = screenReaderMode.get();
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
  return await pipeSession(socket, terminal, shell).finally(() => socket.close());
}

/** Pipes data both ways until the shell ends. Resolves with a status message. */
function pipeSession(
  socket: WebSocket,
  terminal: Terminal,
  { task, container }: Shell,
): Promise<string> {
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
    const exec = { command: shellCommand, environment: { TERM: "xterm-256color" }, tty: true };
    send({ kind: "request", request: { kind: "exec", ...target, ...exec } });
  };
  socket.onclose = () =>
    resolve("The connection was refused or lost. Close the shell and open it again.");

  let backlogBytes = 0;
  let lastHeartbeatMs = 0;
  socket.onmessage = ({ data, timeStamp }: MessageEvent<ArrayBuffer>) => {
    // Heartbeats are sent on receipt, because a hidden tab's timers run only once a minute.
    if (timeStamp - lastHeartbeatMs > defaultExecTiming.heartbeatIntervalMs / 2) {
      lastHeartbeatMs = timeStamp;
      send({ kind: "alive" });
    }
    const view = new DataView(data);
    const frameType = view.getUint8(0);
    const body = new Uint8Array(data, 1);
    if (frameType === execFrameTypes.exited)
      resolve(`The shell exited with code ${view.getInt32(1)}.`);
    if (frameType === execFrameTypes.error)
      resolve(JSON.parse(new TextDecoder().decode(body)).message);
    if (
      (frameType === execFrameTypes.stdout || frameType === execFrameTypes.stderr) &&
      backlogBytes < maxBacklogBytes
    ) {
      backlogBytes += body.byteLength;
      terminal.write(body, () => {
        backlogBytes -= body.byteLength;
      });
      if (backlogBytes >= maxBacklogBytes)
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
    const styleSheet = new CSSStyleSheet();
    sheets.add(styleSheet);
    const set = (text: string) => styleSheet.replaceSync(text);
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
