import { execFile } from "node:child_process";
import { z } from "zod";
import type { Target } from "../../../../api/contract/index.ts";

export type Probe = Target & {
  readonly resolver: string;
  /** Tried behind the name first, as by a task that has the network of its machine. */
  readonly searchDomain?: string | undefined;
  /** For an answer of the resolver, and for a connection. */
  readonly patienceMs: number;
  /** A proxy accepts before it has reached the far end: a connection counts once it lasts so long. */
  readonly holdMs: number;
};

export const probedSchema = z.object({
  /** What the name stood for. */
  address: z.ipv4().optional(),
  outcome: z.enum([
    // Of the name:
    "no_resolver",
    "no_name",
    "lookup_failed",
    "resolved",
    // Of the call; `sent` is a datagram that was neither answered nor refused.
    "answered",
    "accepted",
    "sent",
    "refused",
    "reset",
    "timed_out",
    "unreachable",
  ]),
});

export type Probed = z.infer<typeof probedSchema>;

/**
 * Makes one call as a program would, from the network of the process `pid` or of this machine.
 * It runs our own Node, so that an image needs no tool. Rejects with why it could not be made.
 */
export async function probeFrom(
  pid: number | undefined,
  probe: Probe,
  signal: AbortSignal,
): Promise<Probed> {
  const steps = `${JSON.stringify(probe)}, ${resolveName}, ${callAddress}`;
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
        reject(new Error("its container has ended"));
      else reject(new Error(stderr.trim().split("\n")[0] || "the try did not end in time"));
    },
  );
  return probedSchema.parse(JSON.parse(await promise));
}

// What follows travels to that process as text, and so names nothing else of this file. The files
// of the package would not do: during an upgrade they are those of another version.

async function runProbe(probe: Probe, resolve: typeof resolveName, call: typeof callAddress) {
  const { address, outcome } = await resolve(probe);
  const { port } = probe;
  const isCalled = address !== undefined && port !== undefined;
  const probed = { address, outcome: isCalled ? await call(probe, address, port) : outcome };
  process.stdout.write(JSON.stringify(probed), () => process.exit());
}

async function resolveName({ host, resolver, searchDomain, patienceMs }: Probe): Promise<Probed> {
  if (process.getBuiltinModule("node:net").isIPv4(host))
    return { address: host, outcome: "resolved" };
  const { Resolver } = process.getBuiltinModule("node:dns/promises");
  const asker = new Resolver({ timeout: patienceMs, tries: 1 });
  asker.setServers([resolver]);
  for (const name of searchDomain === undefined ? [host] : [`${host}.${searchDomain}`, host]) {
    try {
      return { address: (await asker.resolve4(name))[0], outcome: "resolved" };
    } catch (error) {
      const { code = "" } = error as NodeJS.ErrnoException;
      if (["ETIMEOUT", "ECONNREFUSED"].includes(code)) return { outcome: "no_resolver" };
      if (!["ENOTFOUND", "ENODATA", "EBADNAME"].includes(code)) return { outcome: "lookup_failed" };
    }
  }
  return { outcome: "no_name" };
}

function callAddress({ protocol, patienceMs, holdMs }: Probe, host: string, port: number) {
  const { promise, resolve } = Promise.withResolvers<Probed["outcome"]>();
  const after = (ms: number, outcome: Probed["outcome"]) =>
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
  const connecting = after(patienceMs, "timed_out");
  const socket = process.getBuiltinModule("node:net").connect({ host, port }, () => {
    clearTimeout(connecting);
    after(holdMs, "accepted");
  });
  socket.on("error", fail).on("data", () => resolve("answered"));
  // Only a server ends in good order: a proxy that fails resets.
  socket.on("end", () => resolve("accepted"));
  return promise;
}
