// Stands between the CLI and a daemon, and holds back the response to a chosen request.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { TestScope } from "../../directory.ts";

type Trap = { readonly text: string; readonly spring: () => void };

/** Returns a function that resolves once the daemon has begun to respond to a request with `text`. */
export async function startRequestTrap(t: TestScope, path: string, daemonPath: string) {
  let trap: Trap | undefined;
  const server = createServer((client) => {
    const daemon = connect(daemonPath);
    let sprung: Trap | undefined;
    client.on("data", (bytes) => {
      if (trap && bytes.includes(trap.text)) [sprung, trap] = [trap, undefined];
      daemon.write(bytes);
    });
    daemon.on("data", (bytes) => (sprung ? sprung.spring() : client.write(bytes)));
    client.on("error", () => undefined).on("close", () => daemon.destroy());
    daemon.on("error", () => undefined).on("close", () => client.end());
  });
  await once(server.listen(path), "listening");
  t.teardown(() => void server.close());
  return (text: string) =>
    new Promise<void>((spring) => {
      trap = { text, spring };
    });
}
