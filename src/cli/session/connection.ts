// Creates the API client for a command: over the local socket, TLS or SSH.

import { accessSync, constants, existsSync } from "node:fs";
import { resolve } from "node:path";
import type { ApiClient } from "../../api/client/client.ts";
import { createApiClient } from "../../api/client/io/create-client.ts";
import {
  type HttpTransport,
  socketTransport,
  tlsTransport,
} from "../../api/client/io/http-transport.ts";
import type { SshTarget } from "../../api/client/io/ssh-transport.ts";
import { messageOf } from "../../lib/index.ts";
import { readFileBounded } from "../../lib/io/bounded-file.ts";
import { isInstalled, systemDataDirectory } from "../../lib/io/service-unit.ts";
import { lazy } from "../../lib/lazy.ts";
import { decodeText } from "../../lib/text.ts";
import { CliError } from "./cli-error.ts";
import type { NamedContext } from "./contexts/select-context.ts";
import type { Dial } from "./login/credential.ts";
import type { CredentialSource } from "./login/renewing-transport.ts";
import { parseSocketPath } from "./socket-path.ts";

export { selectContext } from "./contexts/select-context.ts";

type TokenSource = {
  readonly read: () => Parameters<Dial>[0] | undefined;
  readonly onTokenWarning?: ((text: string) => void) | undefined;
};

const defaultPort = 7946;
const systemSocket = "/run/skein/skein.sock";
const serviceRemedy =
  "Name another node with --host, or check the local service: it may still be starting, as in an upgrade, or the node was removed from its cluster.\nTo see why it exited: sudo journalctl -u skein\nIf it was only stopped: sudo systemctl start skein";

export function findLocalSocket(environment: NodeJS.ProcessEnv): string {
  const { SKEIN_DATA_DIR: dataDirectory, HOME: home } = environment;
  // No fallback: a command for a stopped daemon must not reach another cluster on this host.
  if (dataDirectory)
    return resolve(dataDirectory) === systemDataDirectory
      ? systemSocket
      : `${dataDirectory}/skein.sock`;
  const paths = [systemSocket];
  if (home !== undefined) paths.push(`${home}/.local/share/skein/skein.sock`);
  return paths.find(isWritable) ?? paths.find((each) => existsSync(each)) ?? systemSocket;
}

/**
 * Connects to the context's hosts, else to `--host` or `SKEIN_HOST`, else to the local daemon. A
 * path or `unix:PATH` names a socket, and an `ssh://` URL the socket of another node. The token
 * comes from `SKEIN_TOKEN` or a file, never from a flag, which `ps` would show.
 */
export function connect(
  options: { readonly host?: string; readonly context?: string; readonly tokenFile?: string },
  environment: NodeJS.ProcessEnv,
  context?: NamedContext,
  onTokenWarning?: TokenSource["onTokenWarning"],
): ApiClient {
  if (context?.login !== undefined && options.tokenFile === undefined) {
    return connectWithLogin(createDial(context.hosts, environment), async (dial) =>
      (await import("./login/saved-login.ts")).createSavedLogin(context, environment, dial),
    );
  }
  if (context !== undefined) {
    // Ignore SKEIN_TOKEN, which may be a join token or belong to another cluster.
    const read = () => readToken(options.tokenFile, {}) ?? context.token;
    return createApiClient(createTransport(context.hosts, environment, { read, onTokenWarning }));
  }
  const address = options.host ?? (options.context === undefined ? environment["SKEIN_HOST"] : "");
  if (address === undefined || address === "") {
    const path = findLocalSocket(environment);
    const isService = path === systemSocket && isInstalled();
    return createApiClient(socketTransport(path, isService ? serviceRemedy : undefined));
  }
  if (usesJobLogin(address, options, environment)) {
    return connectWithLogin(createDial([address], environment), async (dial) =>
      (await import("./login/job-login.ts")).createJobLogin(environment, dial),
    );
  }
  const read = () => readToken(options.tokenFile, environment);
  return createApiClient(createTransport([address], environment, { read, onTokenWarning }));
}

/** A CI job without a token exchanges its ID token. */
function usesJobLogin(
  address: string,
  { tokenFile }: { readonly tokenFile?: string },
  { SKEIN_FINGERPRINT, SKEIN_ID_TOKEN, SKEIN_TOKEN, SKEIN_TOKEN_FILE }: NodeJS.ProcessEnv,
): boolean {
  if (tokenFile !== undefined || SKEIN_TOKEN || SKEIN_TOKEN_FILE) return false;
  if (!SKEIN_FINGERPRINT && !SKEIN_ID_TOKEN) return false;
  return (parseSocketPath(address) ?? parseSshUrl(address)) === undefined;
}

export function createDial(hosts: readonly string[], environment: NodeJS.ProcessEnv): Dial {
  return (token, preferredHost) => {
    const ordered = preferredHost === undefined ? hosts : [...new Set([preferredHost, ...hosts])];
    return createTransport(ordered, environment, { read: () => token });
  };
}

function connectWithLogin(
  dial: Dial,
  loadSource: (dial: Dial) => Promise<CredentialSource>,
): ApiClient {
  const transport = lazyTransport(async () => {
    const { renewingTransport } = await import("./login/renewing-transport.ts");
    return renewingTransport(await loadSource(dial), dial);
  });
  return createApiClient(transport);
}

/** No part can begin with a dash, and user and host are safe in a `ProxyCommand`. */
const sshUrl =
  /^ssh:\/\/(?:(\w[\w.@+-]*)@)?(?:(\w[\w.-]*)|\[([\da-fA-F:.]+)\])(?::([1-9]\d{0,4}))?(?:\/|(\/[^?#\n]+))?$/;

/** Undefined for any other kind of host. @throws CliError `usage` for an invalid `ssh://` URL */
export function parseSshUrl(url: string): SshTarget | undefined {
  if (!url.startsWith("ssh://")) return undefined;
  const [, user = "", name, address, port = "", socketPath = ""] = sshUrl.exec(url) ?? [];
  const host = name ?? address;
  if (host !== undefined && Number(port) <= 65_535) return { url, user, host, port, socketPath };
  // The URL is not quoted, because it may contain a password.
  throw new CliError(
    "usage",
    "Invalid SSH address. Write ssh://[USER@]HOST[:PORT][/SOCKET], without a password.",
  );
}

function createTransport(
  hosts: readonly string[],
  environment: NodeJS.ProcessEnv,
  token: TokenSource,
): HttpTransport {
  const endpoints = hosts.map((name) => ({
    name,
    open: createTransportFactory(name, environment, token),
  }));
  const [first, ...others] = endpoints;
  const isTunnelled = hosts.some((host) => parseSshUrl(host) !== undefined);
  if (first !== undefined && others.length === 0)
    return { ...first.open(), isTunnelled, currentHost: () => first.name };
  const failover = lazyTransport(async () => {
    const { failoverTransport } = await import("../../api/client/io/failover-transport.ts");
    return failoverTransport(endpoints);
  });
  return { ...failover, isTunnelled };
}

function createTransportFactory(
  host: string,
  environment: NodeJS.ProcessEnv,
  { read, onTokenWarning }: TokenSource,
): () => HttpTransport {
  const path = parseSocketPath(host);
  if (path !== undefined) return () => socketTransport(path);
  const target = parseSshUrl(host);
  if (target !== undefined) {
    return () =>
      lazyTransport(async () => {
        const { sshTransport } = await import("../../api/client/io/ssh-transport.ts");
        return sshTransport(target, environment);
      });
  }
  const text = read();
  if (text === undefined || text === "") {
    throw new CliError(
      "usage",
      `To connect to ${host}, set SKEIN_TOKEN to a token (or --token-file to a file that holds it) created on a cluster node with: \`skein --context local token create --role admin\``,
    );
  }
  const address = parseHostAddress(host);
  if (typeof text !== "string") return () => tlsTransport({ ...address, ...text });
  return () =>
    lazyTransport(async () => {
      // Imported lazily: the token codec takes longer to load than the rest of the client.
      const { decodeToken } = await import("../../transport/token.ts");
      const { tokenId, secret, caFingerprint } = decodeToken(text);
      return tlsTransport({ ...address, tokenId, secret, caFingerprint, onTokenWarning });
    });
}

export function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

function lazyTransport(make: () => Promise<HttpTransport>): HttpTransport {
  let made: HttpTransport | undefined;
  const transport = lazy(async () => {
    made = await make();
    return made;
  });
  return {
    send: async (request) => (await transport()).send(request),
    openExecStream: async (options) => (await transport()).openExecStream(options),
    currentHost: () => made?.currentHost?.(),
    currentCredential: () => made?.currentCredential?.(),
  };
}

/** Reads the token. `--token-file` overrides the environment. */
export function readToken(
  tokenFile: string | undefined,
  environment: NodeJS.ProcessEnv,
): string | undefined {
  if (tokenFile === undefined && environment["SKEIN_TOKEN"]) return environment["SKEIN_TOKEN"];
  const file = tokenFile ?? environment["SKEIN_TOKEN_FILE"];
  return file ? readCredentialFile(file, "token").trim() : undefined;
}

/** @throws CliError `usage` */
export function readCredentialFile(file: string, what: "token" | "password"): string {
  let bytes: Buffer;
  try {
    bytes = readFileBounded(file);
  } catch (error) {
    throw new CliError(
      "usage",
      `Cannot read the ${what} file ${file}: ${messageOf(error)}. Check the path and its permissions.`,
      { cause: error },
    );
  }
  return decodeText(bytes, `The ${what} file ${file}`);
}

export function parseHostAddress(text: string): { readonly host: string; readonly port: number } {
  const match = /^(?:\[([^\]]+)\]|([^:]+))(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  if (host === undefined || port < 1 || port > 65_535) {
    throw new CliError("usage", `Invalid address "${text}". Write HOST or HOST:PORT`);
  }
  return { host, port };
}
