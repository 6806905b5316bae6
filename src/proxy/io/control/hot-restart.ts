import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  type ListenerDescriptor,
  listListeningSockets,
  registerInheritedSockets,
} from "../../../lib/io/inherited-sockets.ts";
import { ControlFrameReader, encodeControlFrame } from "../../control-frames.ts";
import { type ControlRequest, controlRequestSchema } from "../../control-protocol.ts";

/**
 * Hot restart: a proxy spawns its successor with its listening sockets, and replays its control
 * requests to it. Both serve briefly, so no port ever closes. The messages cross releases and must
 * not change.
 */

/** Set in the successor's environment to the version of this protocol. */
const hotRestartVariable = "SKEIN_SUCCESSION";
/** The old proxy serves meanwhile, and a busy host takes over ten seconds to start a new one. */
const hotRestartTimeoutMs = 30_000;
/** A large table gets more time: a minute for 50,000 tasks. */
const replayBytesPerMs = 250;
const maxReplayMs = 60_000;

/** `orders` holds the control frames to replay, in base64 because the IPC channel carries JSON. */
type HotRestartState = { readonly sockets: readonly ListenerDescriptor[]; readonly orders: string };

/** Resolves once the successor has the control socket. On rejection, no successor is running. */
export async function startSuccessor(options: {
  readonly command: readonly string[];
  readonly orders: readonly ControlRequest[];
  /** Called when the successor is serving and needs the control socket. */
  readonly onServing: () => void;
}): Promise<void> {
  const [program = "", ...args] = options.command;
  const orders = Buffer.concat(options.orders.map((body, id) => encodeControlFrame({ id, body })));
  const own = await listListeningSockets(process.pid);
  const stdio = ["ignore", "inherit", "inherit", "ipc"] as const;
  const child = spawn(program, args, {
    detached: true,
    stdio: [...stdio, ...own.map(({ fd }) => fd)],
    env: { ...process.env, [hotRestartVariable]: "1" },
  });
  const failed = new AbortController();
  child.on("error", (error) => failed.abort(error));
  child.once("exit", (status, signal) =>
    failed.abort(new Error(`it exited with ${signal ?? `status ${status}`}`)),
  );
  const timer = setTimeout(
    () => failed.abort(new Error("it did not start serving in time")),
    hotRestartTimeoutMs + Math.min(orders.length / replayBytesPerMs, maxReplayMs),
  );
  const nextMessage = () => once(child, "message", { signal: failed.signal });
  try {
    await nextMessage();
    const sockets = own.map((socket, at) => ({ ...socket, fd: stdio.length + at }));
    child.send({
      sockets,
      orders: orders.toString("base64"),
    } satisfies HotRestartState);
    await nextMessage();
    options.onServing();
    child.send("yours");
    await nextMessage();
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
  return process.env[hotRestartVariable] === "1";
}

/** Runs the successor's side of a hot restart. */
export async function takeOverFromPredecessor<Control>(
  handle: (request: ControlRequest) => Promise<unknown>,
  openControl: () => Promise<Control>,
): Promise<Control> {
  const orphaned = new AbortController();
  process.once("disconnect", () => orphaned.abort());
  const exchange = async (message: string): Promise<unknown> => {
    const reply = once(process, "message", { signal: orphaned.signal });
    process.send?.(message);
    return (await reply)[0];
  };
  const { sockets, orders } = (await exchange("ready")) as HotRestartState;
  using _offered = registerInheritedSockets(sockets);
  for (const { body } of new ControlFrameReader().push(Buffer.from(orders, "base64"))) {
    await handle(controlRequestSchema.parse(body));
  }
  await exchange("serving");
  const control = await openControl();
  process.send?.("done");
  return control;
}
