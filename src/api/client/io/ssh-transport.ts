// API transport for `--host ssh://user@node`.

import { spawn } from "node:child_process";
import type { ClientRequestArgs } from "node:http";
import type { Socket } from "node:net";
import { type Abortable, messageOf, raceAbort, shellQuoteIfNeeded } from "../../../lib/index.ts";
import { http } from "../../../lib/io/http.ts";
import { type HttpTransport, sendHttpRequest, upgradeToExecStream } from "./http-transport.ts";
import { TransportError } from "./transport-error.ts";

/** An `ssh://` URL and its parts. An empty part is left to the SSH configuration, or to the node. */
export type SshTarget = Readonly<Record<"url" | "user" | "host" | "port" | "socketPath", string>>;

/** Printed by `skein dial-stdio` once it is connected. Earlier output comes from the login shell. */
export const dialGreeting = "skein-dial-stdio/1\n";

/** By default, sshd starts to drop connections when ten are unauthenticated. */
const maxConcurrentLogins = 4;
/** Shorter than the daemon's keep-alive timeout, so that no request races with its close. */
const idleTimeoutMs = 30_000;
const maxStderrLength = 4_096;
const sshOptions = [
  "ConnectTimeout=30",
  "ServerAliveInterval=15",
  // As in scp: settings for interactive logins must not apply.
  "ClearAllForwardings=yes",
  "RemoteCommand=none",
];

/**
 * Runs ssh with one socket as its stdin and stdout. It keeps the terminal for prompts, but ignores
 * Ctrl-C: the interrupted command may still need its connection to clean up.
 */
const launcher = `trap '' INT; exec ssh "$@" <&3 >&3 3>&-`;

/**
 * The API on a node's Unix socket, reached by running `skein dial-stdio` there through the `ssh`
 * program. Each connection is a login, so idle connections are reused.
 */
export function sshTransport(target: SshTarget, environment: NodeJS.ProcessEnv): HttpTransport {
  const logins = new Set<Promise<unknown>>();
  // The first login runs alone, because it may ask about the host key.
  let loginLimit = 1;
  const connect = async ({ signal }: Abortable) => {
    while (logins.size >= loginLimit) await raceAbort(Promise.race(logins), signal);
    const socket = dial(target, environment, signal);
    const login: Promise<unknown> = Promise.allSettled([socket]).then(([{ status }]) => {
      if (status === "fulfilled") loginLimit = maxConcurrentLogins;
      logins.delete(login);
    });
    logins.add(login);
    return await socket;
  };
  const agent = new http.Agent({ keepAlive: true, maxFreeSockets: 4, timeout: idleTimeoutMs });
  agent.createConnection = (options: ClientRequestArgs & { caller: Abortable }, done) => {
    connect(options.caller).then((socket) => done?.(null, socket), done as (error: Error) => void);
    return undefined;
  };
  // Node passes all options of a request on to the agent, except `signal`.
  const optionsFor = ({ signal }: Abortable) => ({ agent, caller: { signal } });
  const where = target.url;
  const describe = (cause: Error) =>
    new TransportError("unreachable", `Cannot reach the daemon at ${where}: ${messageOf(cause)}`, {
      cause,
    });
  return {
    send: (request) =>
      sendHttpRequest(http.request, optionsFor(request), request, { where, describe }),
    openExecStream: (options) =>
      upgradeToExecStream(http.request, optionsFor(options), options, describe),
  };
}

/** Returns the arguments of `ssh` that precede the remote command. */
export function sshArguments({ user, host, port }: SshTarget): readonly string[] {
  return [
    "-T",
    ...sshOptions.flatMap((option) => ["-o", option]),
    ...(user ? ["-l", user] : []),
    ...(port ? ["-p", port] : []),
    "--",
    host,
  ];
}

/** Resolves once the node has connected to its daemon. Closing the socket ends the ssh process. */
async function dial(
  target: SshTarget,
  env: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<Socket> {
  signal.throwIfAborted();
  const { socketPath } = target;
  const command = ["skein", "dial-stdio", ...(socketPath ? [shellQuoteIfNeeded(socketPath)] : [])];
  const child = spawn("/bin/sh", ["-c", launcher, "sh", ...sshArguments(target), ...command], {
    env,
    stdio: ["ignore", "ignore", "pipe", "pipe"],
  });
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  child.on("error", reject);
  const [stderr, socket] = [child.stdio[2] as Socket, child.stdio[3] as Socket];
  let errorText = "";
  let output = "";
  const findGreeting = (chunk: Buffer) => {
    output = (output + chunk.toString("latin1")).slice(-dialGreeting.length);
    if (output === dialGreeting) resolve();
  };
  socket.on("data", findGreeting).on("error", reject);
  stderr.setEncoding("utf8").on("data", (text: string) => {
    errorText = (errorText + text).slice(-maxStderrLength);
  });
  child.on("close", (status) => reject(new Error(describeExit(status, errorText))));
  try {
    await raceAbort(promise, signal);
    return socket.off("data", findGreeting);
  } catch (error) {
    child.kill();
    socket.destroy();
    throw error;
  } finally {
    // Only a socket that is in use keeps this process alive.
    child.unref();
    stderr.unref();
  }
}

function describeExit(status: number | null, stderr: string): string {
  const text =
    stderr.replace(/\r|^skein: /gm, "").trim() || `the connection closed (exit status ${status})`;
  // A shell exits with 127 for an unknown program, and Skein with 2 for an unknown command.
  return status === 127 || status === 2
    ? `${text}\nThis needs OpenSSH here, and Skein on that user's PATH on the node.`
    : text;
}
