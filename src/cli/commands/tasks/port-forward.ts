// Implements `skein port-forward`, which forwards local TCP ports to a task.

import { once, setMaxListeners } from "node:events";
import type { Socket } from "node:net";
import { messageOf } from "../../../lib/index.ts";
import {
  type Forward,
  formatLocalAddress,
  LocalPorts,
  parseListenAddresses,
} from "../../exec/port-forward/local-ports.ts";
import { parsePortPair } from "../../exec/port-forward/port-pairs.ts";
import { ForwardTarget } from "../../exec/port-forward/target.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { findTask, resolveTaskSelector } from "../../session/find-task.ts";
import type { Session } from "../../session/session.ts";

/** Each connection uses one of the daemon's 256 exec sessions. Leave some for other clients. */
const maxConnections = 200;
/** A repeated error is printed once per interval. */
const repeatMs = 5_000;

/** `skein port-forward SERVICE [LOCAL:]REMOTE...`, until Ctrl-C. */
export async function portForward(
  session: Session,
  name: string,
  ports: readonly string[],
  { address = "localhost" }: { readonly address?: string },
): Promise<void> {
  const { signal } = session;
  const pairs = ports.map(parsePortPair);
  const addresses = parseListenAddresses(address);
  await rejectViewer(session);
  const task = await findTask(session, name);
  if (task.status !== "running") {
    const key = `${task.namespace}/${task.service}`;
    throw new CliError(
      "conflict",
      `${task.name} is not running: it is ${task.status}. See: skein ps ${key}`,
    );
  }
  const allowsAnyTask = (await resolveTaskSelector(session, name)).task === undefined;
  const target = new ForwardTarget(session, task, { allowsAnyTask });
  const report = createThrottledReporter(session);
  const open = new Set<Socket>();
  setMaxListeners(0, signal);
  using local = new LocalPorts((socket, port) => {
    socket.on("error", () => undefined);
    if (open.size >= maxConnections) {
      report(`Refused a connection: ${maxConnections} are already open. Close some first.`);
      socket.resetAndDestroy();
      return;
    }
    open.add(socket);
    relay(socket, { target, port, signal })
      .catch((error: unknown) => {
        // A client that disconnects is not worth reporting.
        if (!socket.destroyed && !signal.aborted) report(messageOf(error));
        if (!socket.destroyed) socket.resetAndDestroy();
      })
      .finally(() => open.delete(socket));
  });
  for (const pair of pairs) await local.listen(pair, addresses);
  session.note(`to ${task.name} on ${task.node}, until Ctrl-C\n`);
  printForwards(session, local.forwards);
  if (!signal.aborted) await once(signal, "abort");
  for (const socket of open) socket.destroy();
  session.setExitCode(exitCode.interrupted);
}

/** Fails early for a viewer. The daemon would reject it only on the first connection. */
async function rejectViewer({ client, signal }: Session): Promise<void> {
  // The next request reports any other error.
  const identity = await client.call("whoami", { signal }).catch(() => undefined);
  if (identity?.role !== "viewer") return;
  throw new CliError(
    "forbidden",
    "Port forwarding requires the role deploy or admin; this token has the role viewer. Ask an admin for such a token.",
  );
}

/** Relays a connection until both directions have ended. */
async function relay(
  socket: Socket,
  {
    target,
    port,
    signal,
  }: { readonly target: ForwardTarget; readonly port: number; readonly signal: AbortSignal },
): Promise<void> {
  const broken = new AbortController();
  socket.once("error", (error) => broken.abort(error));
  await using remote = await target.connect(port, {
    signal: AbortSignal.any([signal, broken.signal]),
  });
  const receive = async () => {
    for await (const bytes of remote.output()) {
      await new Promise((resolve) => socket.write(bytes, resolve));
    }
    socket.end();
    await remote.ended();
  };
  await Promise.all([receive(), remote.send(socket.iterator({ destroyOnReturn: false }))]);
}

/** Uses kubectl's wording, which scripts wait for. JSON output is one document per line. */
function printForwards({ output, print }: Session, forwards: readonly Forward[]): void {
  const formatLine = (forward: Forward) =>
    output === "json"
      ? JSON.stringify(forward)
      : `Forwarding from ${formatLocalAddress(forward)} -> ${forward.remote}`;
  print(forwards.map((forward) => `${formatLine(forward)}\n`).join(""));
}

function createThrottledReporter({ note, now }: Session): (text: string) => void {
  let last = { text: "", atMs: 0 };
  return (text) => {
    if (text === last.text && now() - last.atMs < repeatMs) return;
    last = { text, atMs: now() };
    note(`skein: ${text}\n`);
  };
}
