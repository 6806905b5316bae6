import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Listening, listeningSockets, offerSockets } from "../../../lib/io/listening.ts";
import { ControlFrameReader, encodeControlFrame } from "../../control-frames.ts";
import { type ControlRequest, controlRequestSchema } from "../../control-protocol.ts";

/**
 * How a proxy hands over to one of another version: it starts that with its own listening sockets
 * and tells it all that it was told. For a moment both serve, so no port is ever closed.
 */

/** In the successor's environment: the version of what is said here. */
const variable = "SKEIN_SUCCESSION";
/** Less than a daemon waits for an answer. */
const successionTimeoutMs = 9_000;

/** `orders`: control frames in base64, for the channel carries JSON. */
type Legacy = { readonly sockets: readonly Listening[]; readonly orders: string };

/** Resolves when the successor has the control socket. Where it rejects, there is no successor. */
export async function startSuccessor(options: {
  readonly command: readonly string[];
  readonly orders: readonly ControlRequest[];
  /** The successor serves, and wants the control socket. */
  readonly onServing: () => void;
}): Promise<void> {
  const [program = "", ...args] = options.command;
  const own = await listeningSockets(process.pid);
  const usual = ["ignore", "inherit", "inherit", "ipc"] as const;
  const child = spawn(program, args, {
    detached: true,
    stdio: [...usual, ...own.map(({ fd }) => fd)],
    env: { ...process.env, [variable]: "1" },
  });
  const failed = new AbortController();
  child.on("error", (error) => failed.abort(error));
  child.once("exit", (status, signal) =>
    failed.abort(new Error(`it ended with ${signal ?? `status ${status}`}`)),
  );
  const timer = setTimeout(
    () => failed.abort(new Error("it did not begin to serve")),
    successionTimeoutMs,
  );
  const word = () => once(child, "message", { signal: failed.signal });
  try {
    await word();
    const sockets = own.map((socket, at) => ({ ...socket, fd: usual.length + at }));
    const frames = options.orders.map((body, id) => encodeControlFrame({ id, body }));
    child.send({ sockets, orders: Buffer.concat(frames).toString("base64") } satisfies Legacy);
    await word();
    options.onServing();
    child.send("yours");
    await word();
    child.disconnect();
    child.unref();
  } catch (error) {
    child.kill("SIGKILL");
    throw failed.signal.reason ?? error;
  } finally {
    clearTimeout(timer);
  }
}

export function isSuccessor(): boolean {
  return process.env[variable] === "1";
}

/** The successor's half. */
export async function succeed<Control>(
  obey: (order: ControlRequest) => Promise<unknown>,
  openControl: () => Promise<Control>,
): Promise<Control> {
  const orphaned = new AbortController();
  process.once("disconnect", () => orphaned.abort());
  const say = async (word: string): Promise<unknown> => {
    const reply = once(process, "message", { signal: orphaned.signal });
    process.send?.(word);
    return (await reply)[0];
  };
  const { sockets, orders } = (await say("ready")) as Legacy;
  using _offered = offerSockets(sockets);
  for (const { body } of new ControlFrameReader().push(Buffer.from(orders, "base64"))) {
    await obey(controlRequestSchema.parse(body));
  }
  await say("serving");
  const control = await openControl();
  process.send?.("done");
  return control;
}
