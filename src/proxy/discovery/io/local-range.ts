import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { runTool } from "../../../lib/io/run-tool.ts";
import { addressText, rangeOf } from "../../../model/state/index.ts";
import { type MachineRoute, readRoutes } from "../machine-routes.ts";
import { dnsPort } from "../plan-wiring.ts";

const knockTimeoutMs = 1_000;

export function machineRoutes(): readonly MachineRoute[] {
  return readRoutes(readFileSync("/proc/net/route", "latin1"));
}

export function routeCommand(verb: "replace" | "del", range: string): readonly string[] {
  return ["route", verb, "local", range, "dev", "lo"];
}

/** Makes every address of the range one of this machine, unless an administrator has. */
export async function routeRange(range: string): Promise<void> {
  try {
    await runTool("ip", routeCommand("replace", range));
  } catch (error) {
    const [first = "", length] = range.split("/");
    const route = new RegExp(
      `-- ${first.replaceAll(".", "\\.")}\\n(?: +/.*\\n)*? +/${length} host LOCAL`,
    );
    if (!route.test(readFileSync("/proc/net/fib_trie", "latin1"))) throw error;
  }
}

export async function unrouteRange(range: string): Promise<void> {
  await runTool("ip", routeCommand("del", range));
}

/** Nobody else calls from it. */
export function knockerOf(range: string): string {
  return addressText(rangeOf(range).first);
}

/**
 * Whether route and rules still lead to this proxy, which greets who calls its resolver from
 * {@link knockerOf}. It costs no process, and without the route no packet leaves the machine.
 */
export function knock(range: string, resolver: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect({
    host: resolver,
    port: dnsPort,
    localAddress: knockerOf(range),
    timeout: knockTimeoutMs,
  });
  socket.once("data", () => resolve(true));
  // After a pause of the whole process the greeting may wait in the same turn as the timer.
  for (const end of ["error", "close", "timeout"])
    socket.on(end, () => setImmediate(resolve, false));
  return promise.finally(() => socket.destroy());
}
