import { once, setMaxListeners } from "node:events";
import type { Socket } from "node:net";
import { messageOf } from "../../../lib/index.ts";
import {
  addressesOf,
  type Forward,
  LocalPorts,
  placeText,
} from "../../exec/port-forward/local-ports.ts";
import { portPairOf } from "../../exec/port-forward/port-pairs.ts";
import { Target } from "../../exec/port-forward/target.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { findTask, splitTaskName } from "../../session/find-task.ts";
import type { Session } from "../../session/session.ts";

/** Each is a console, of which a daemon serves 256: some are left for other people. */
const maxConnections = 200;
/** The same failure is told once in this time. */
const repeatMs = 5_000;

/** `skein port-forward SERVICE [LOCAL:]REMOTE...`, until Ctrl-C. */
export async function portForward(
  session: Session,
  name: string,
  ports: readonly string[],
  { address = "localhost" }: { readonly address?: string },
): Promise<void> {
  const { signal } = session;
  const pairs = ports.map(portPairOf);
  const addresses = addressesOf(address);
  await refuseViewer(session);
  const task = await findTask(session, name);
  if (task.status !== "running") {
    const key = `${task.namespace}/${task.service}`;
    throw new CliError(
      "conflict",
      `${task.name} does not run, it is ${task.status}. See: skein ps ${key}`,
    );
  }
  const isOfService = (await splitTaskName(session, name)).task === undefined;
  const target = new Target(session, task, { isOfService });
  const tell = withoutRepeats(session);
  const open = new Set<Socket>();
  setMaxListeners(0, signal);
  using local = new LocalPorts((socket, port) => {
    socket.on("error", () => undefined);
    if (open.size >= maxConnections) {
      tell(`${maxConnections} connections are open, and one more was refused.`);
      socket.resetAndDestroy();
      return;
    }
    open.add(socket);
    carry(socket, { target, port, signal })
      .catch((error: unknown) => {
        // A client that breaks off is no news.
        if (!socket.destroyed && !signal.aborted) tell(messageOf(error));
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

/** The daemon would say so only when somebody connects. */
async function refuseViewer({ client, signal }: Session): Promise<void> {
  // Whatever else is wrong, the next call tells.
  const who = await client.call("whoami", { signal }).catch(() => undefined);
  if (who?.role !== "viewer") return;
  throw new CliError(
    "forbidden",
    "Forwarding a port takes a token of the role deploy or admin; this one's is viewer.",
  );
}

/** Until both directions have ended. */
async function carry(
  socket: Socket,
  {
    target,
    port,
    signal,
  }: { readonly target: Target; readonly port: number; readonly signal: AbortSignal },
): Promise<void> {
  const broken = new AbortController();
  socket.once("error", (error) => broken.abort(error));
  await using far = await target.connect(port, {
    signal: AbortSignal.any([signal, broken.signal]),
  });
  const receive = async () => {
    for await (const bytes of far.output()) {
      await new Promise((resolve) => socket.write(bytes, resolve));
    }
    socket.end();
    await far.ended();
  };
  await Promise.all([receive(), far.send(socket.iterator({ destroyOnReturn: false }))]);
}

/** In the words of kubectl, which scripts wait for. As JSON one document a line, as it goes on. */
function printForwards({ output, print }: Session, forwards: readonly Forward[]): void {
  const lineOf = (forward: Forward) =>
    output === "json"
      ? JSON.stringify(forward)
      : `Forwarding from ${placeText(forward)} -> ${forward.remote}`;
  print(forwards.map((forward) => `${lineOf(forward)}\n`).join(""));
}

function withoutRepeats({ note, now }: Session): (text: string) => void {
  let last = { text: "", atMs: 0 };
  return (text) => {
    if (text === last.text && now() - last.atMs < repeatMs) return;
    last = { text, atMs: now() };
    note(`skein: ${text}\n`);
  };
}
