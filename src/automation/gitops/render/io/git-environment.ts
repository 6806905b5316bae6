// Configures `git` and `ssh` for one repository, with nothing of the node's own configuration.

import { createMemoryFile } from "../../../../lib/io/memory-file.ts";
import { findCaBundle, findProxy } from "../../../../lib/io/outbound.ts";
import { maxRepositoryBytes } from "../limits.ts";
import { parseRemoteUrl } from "../remote-url.ts";
import { type Remote, RenderError } from "../rendered.ts";
import { requireProgram } from "./run-limited.ts";

const baseConfig = {
  "core.hooksPath": "/dev/null",
  // `Checkout` creates the links that stay inside the repository.
  "core.symlinks": "false",
  "core.fsync": "none",
  // An object that is not streamed is subject to GIT_ALLOC_LIMIT before it is inflated.
  "core.bigFileThreshold": "1024g",
  // A single pack file is subject to the limit on file size.
  "fetch.unpackLimit": "1",
  "pack.threads": "1",
  "gc.auto": "0",
  "maintenance.auto": "false",
  // The credential must reach no other host.
  "http.followRedirects": "false",
};

/** The variables are valid until `resources` is disposed. */
export async function createGitEnvironment(
  remote: Remote,
  resources: DisposableStack,
): Promise<NodeJS.ProcessEnv> {
  const { protocol } = parseRemoteUrl(remote.url);
  const { caCertificate } = remote;
  const credential = encodeBasicCredential(remote);
  const config = Object.entries({
    ...baseConfig,
    ...(protocol === "https" && createOutboundConfig(remote)),
    ...(credential && { "http.extraHeader": `Authorization: Basic ${credential}` }),
    ...(caCertificate && {
      "http.sslCAInfo": createMemoryFile(caCertificate, resources),
      "http.sslCAPath": "/nonexistent",
    }),
  });
  return {
    HOME: "/nonexistent",
    GIT_DIR: "/nonexistent",
    GIT_CONFIG_NOSYSTEM: "1",
    GIT_ATTR_NOSYSTEM: "1",
    GIT_TERMINAL_PROMPT: "0",
    GIT_ALLOW_PROTOCOL: protocol,
    GIT_ALLOC_LIMIT: `${maxRepositoryBytes + 1}`,
    GIT_CONFIG_COUNT: `${config.length}`,
    ...Object.fromEntries(
      config.flatMap(([key, value], index) => [
        [`GIT_CONFIG_KEY_${index}`, key],
        [`GIT_CONFIG_VALUE_${index}`, value],
      ]),
    ),
    ...(protocol === "ssh" && { GIT_SSH_COMMAND: await createSshCommand(remote, resources) }),
  };
}

function createOutboundConfig({ url }: Remote) {
  const proxy = findProxy(new URL(url));
  const bundle = findCaBundle();
  return {
    ...(proxy && { "http.proxy": proxy, "http.proxyAuthMethod": "basic" }),
    ...(bundle && { "http.sslCAInfo": bundle, "http.proxySSLCAInfo": bundle }),
  };
}

export function encodeBasicCredential({ username = "git", password }: Remote): string | undefined {
  // Releases up to 0.5 stored the byte order mark of the password's file.
  return (
    password && Buffer.from(`${username}:${password.replace(/^\ufeff/, "")}`).toString("base64")
  );
}

async function createSshCommand(
  { url, sshKey, knownHosts }: Remote,
  resources: DisposableStack,
): Promise<string> {
  if (!sshKey || !knownHosts)
    throw new RenderError(
      "fetch_failed",
      `Cannot fetch ${url}: SSH needs a private key and the server's host key. Give the source both.`,
    );
  requireProgram("ssh", "openssh-client");
  const options = Object.entries({
    BatchMode: "yes",
    LogLevel: "ERROR",
    PreferredAuthentications: "publickey",
    IdentitiesOnly: "yes",
    IdentityAgent: "none",
    // OpenSSH rejects a key with carriage returns, or without the last line break.
    IdentityFile: createMemoryFile(`${sshKey.replaceAll("\r", "").trim()}\n`, resources),
    StrictHostKeyChecking: "yes",
    UpdateHostKeys: "no",
    CheckHostIP: "no",
    GlobalKnownHostsFile: "/dev/null",
    // A byte order mark that was stored with the file would become part of the first host name.
    UserKnownHostsFile: createMemoryFile(knownHosts.trimStart(), resources),
    // It would take most of the CPU time of a poll. ML-KEM stays, where `ssh` has it.
    KexAlgorithms: "'-sntrup*'",
    ConnectTimeout: "15",
    ServerAliveInterval: "15",
  });
  return `ssh -F /dev/null ${options.map(([key, value]) => `-o ${key}=${value}`).join(" ")}`;
}
