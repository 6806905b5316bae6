import { once } from "node:events";
import { codeOf } from "../../../lib/index.ts";
import { startRelay } from "../../../ui/server/io/relay.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";

type WebFlags = { readonly web?: boolean; readonly port?: string; readonly readOnly?: boolean };

const refused =
  "The cluster refuses this command's token: it has ended, or was revoked. No address leads in any more; end this with Ctrl-C, and start it with another token.\n";

/**
 * `skein ui --web`, until Ctrl-C. It starts no browser: every user of the machine could read the
 * address among that one's arguments, and be quicker.
 */
export async function uiWeb(
  session: Session,
  place: readonly string[],
  flags: WebFlags,
): Promise<void> {
  const { client, signal } = session;
  const port = portOf(flags, place);
  // What is wrong with the connection is told here, and not in the browser.
  const { node } = await client.call("status", { signal });
  session.note(`The page of the cluster of ${node.name}, until Ctrl-C:\n`);
  let isFirst = true;
  const onAddress = (url: string) => {
    if (!isFirst) session.note("A browser has signed in. For one more:\n");
    isFirst = false;
    session.print(`${session.output === "json" ? JSON.stringify({ url }) : url}\n`);
  };
  let isTold = false;
  const onRefused = () => {
    if (!isTold) session.note(refused);
    isTold = true;
  };
  const wanted = { transport: client.transport, port, isReadOnly: flags.readOnly === true };
  await using _ = await startRelay({ ...wanted, onAddress, onRefused }).catch((error: unknown) => {
    const why = { EADDRINUSE: "is in use", EACCES: "is for root" }[codeOf(error) ?? ""];
    if (why === undefined) throw error;
    throw new CliError("usage", `--port: ${port} ${why}. Name another, or leave --port out`);
  });
  if (!signal.aborted) await once(signal, "abort");
}

function portOf({ web, port = "0" }: WebFlags, place: readonly string[]): number {
  if (!web) throw new CliError("usage", "--port is that of the page: add --web");
  if (place.length > 0) {
    throw new CliError(
      "usage",
      `The page begins at its overview: leave "${place.join(" ")}" out, and type it there after a colon`,
    );
  }
  if (/^\d{1,5}$/.test(port) && Number(port) <= 65_535) return Number(port);
  throw new CliError("usage", `--port: "${port}" is no port. Write a number up to 65535`);
}
