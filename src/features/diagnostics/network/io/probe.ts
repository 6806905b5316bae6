// Resolves a name and opens a test connection from a child process in a task's network namespace.

import { execFile } from "node:child_process";
import { z } from "zod";
import type { ReachTarget } from "../../../../api/contract/index.ts";

export type ConnectionProbe = ReachTarget & {
  readonly resolver: string;
  /** Appended to the name for the first lookup, as in a task on the host network. */
  readonly searchDomain?: string | undefined;
  /** Applies to the DNS lookup and to connecting. */
  readonly timeoutMs: number;
  /**
   * How long a connection must stay open to count. The proxy accepts before it reaches the backend.
   */
  readonly holdMs: number;
};

export const probeResultSchema = z.object({
  /** The resolved address. */
  address: z.ipv4().optional(),
  outcome: z.enum([
    // Lookup outcomes.
    "no_resolver",
    "no_name",
    "lookup_failed",
    "resolved",
    // Connection outcomes. `sent` is a datagram that was neither answered nor refused.
    "answered",
    "accepted",
    "sent",
    "refused",
    "reset",
    "timed_out",
    "unreachable",
  ]),
});

export type ConnectionProbeResult = z.infer<typeof probeResultSchema>;

/**
 * Probes from the network namespace of `pid`, or of the host. It runs Skein's own Node, so the
 * image needs no tools. Rejects if the probe cannot be run.
 */
export async function probeFrom(
  pid: number | undefined,
  probe: ConnectionProbe,
  signal: AbortSignal,
): Promise<ConnectionProbeResult> {
  const steps = `${JSON.stringify(probe)}, ${resolveName}, ${connectTo}`;
  const node = ["--disable-sigusr1", "--eval", `(${runProbe})(${steps})`];
  const [program, args] =
    pid === undefined
      ? [process.execPath, node]
      : ["nsenter", [`--net=/proc/${pid}/ns/net`, process.execPath, ...node]];
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  execFile(
    program,
    args,
    { signal, env: { PATH: process.env["PATH"] } },
    (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else if (error.code === "ENOENT") reject(new Error(`${program} is not installed`));
      else if (stderr.includes("/ns/net: No such file"))
        reject(new Error("its container has exited"));
      else reject(new Error(stderr.trim().split("\n")[0] || "the probe timed out"));
    },
  );
  return probeResultSchema.parse(JSON.parse(await promise));
}

// The functions below are passed to the child as source text, so they must be self-contained. The
// child cannot import package files, which belong to another version during an upgrade.

async function runProbe(
  probe: ConnectionProbe,
  resolve: typeof resolveName,
  connect: typeof connectTo,
) {
  const { address, outcome } = await resolve(probe);
  const { port } = probe;
  const canConnect = address !== undefined && port !== undefined;
  const probed = { address, outcome: canConnect ? await connect(probe, address, port) : outcome };
  process.stdout.write(JSON.stringify(probed), () => process.exit());
}

async function resolveName({
  host,
  resolver,
  searchDomain,
  timeoutMs,
}: ConnectionProbe): Promise<ConnectionProbeResult> {
  if (process.getBuiltinModule("node:net").isIPv4(host))
    return { address: host, outcome: "resolved" };
  const { Resolver } = process.getBuiltinModule("node:dns/promises");
  const client = new Resolver({ timeout: timeoutMs, tries: 1 });
  client.setServers([resolver]);
  for (const name of searchDomain === undefined ? [host] : [`${host}.${searchDomain}`, host]) {
    try {
      return { address: (await client.resolve4(name))[0], outcome: "resolved" };
    } catch (error) {
      const { code = "" } = error as NodeJS.ErrnoException;
      if (["ETIMEOUT", "ECONNREFUSED"].includes(code)) return { outcome: "no_resolver" };
      if (!["ENOTFOUND", "ENODATA", "EBADNAME"].includes(code)) return { outcome: "lookup_failed" };
    }
  }
  return { outcome: "no_name" };
}

function connectTo({ protocol, timeoutMs, holdMs }: ConnectionProbe, host: string, port: number) {
  const { promise, resolve } = Promise.withResolvers<ConnectionProbeResult["outcome"]>();
  const after = (ms: number, outcome: ConnectionProbeResult["outcome"]) =>
    setTimeout(resolve, Math.min(ms, 60_000), outcome);
  const fail = ({ code }: NodeJS.ErrnoException) =>
    resolve(code === "ECONNREFUSED" ? "refused" : code === "ECONNRESET" ? "reset" : "unreachable");
  if (protocol === "udp") {
    const socket = process.getBuiltinModule("node:dgram").createSocket("udp4");
    socket.on("error", fail).on("message", () => resolve("answered"));
    socket.on("connect", () => socket.send("\n")).connect(port, host);
    after(holdMs, "sent");
    return promise;
  }
  const connecting = after(timeoutMs, "timed_out");
  const socket = process.getBuiltinModule("node:net").connect({ host, port }, () => {
    clearTimeout(connecting);
    after(holdMs, "accepted");
  });
  socket.on("error", fail).on("data", () => resolve("answered"));
  // Only a server ends in good order: a proxy that fails resets.
  socket.on("end", () => resolve("accepted"));
  return promise;
}
