// Reads the user's registry credentials from Docker's config.json and credential helpers.

import { readFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { decodeText } from "../../../lib/text.ts";
import {
  normalizeRegistry,
  type RegistryLogin,
  toServerAddress,
} from "../../../model/spec/images/registry-login.ts";

type Context = Pick<DeployContext, "environment" | "workingDirectory" | "signal">;

/** A helper may prompt the user to unlock a keyring. */
const helperTimeoutMs = 60_000;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Returns the credential that `docker pull` would use: from the registry's helper, else the default
 * helper, else config.json. Errors quote neither the file nor a helper's output, which may hold a
 * password.
 */
export async function findDockerLogin(
  context: Context,
  registry: string,
): Promise<RegistryLogin | undefined> {
  const config = await readConfig(context);
  const [auths, helpers] = [asRecord(config["auths"]), asRecord(config["credHelpers"])];
  const defaultKey = toServerAddress(registry);
  const findKey = (map: object) =>
    Object.hasOwn(map, defaultKey)
      ? defaultKey
      : (Object.keys(map).find((key) => normalizeRegistry(key) === registry) ?? defaultKey);
  const address = findKey(auths);
  const helper = helpers[findKey(helpers)] ?? config["credsStore"];
  return isNonEmptyString(helper)
    ? await runHelper(context, helper, address)
    : parseAuthEntry(asRecord(auths[address]));
}

async function readConfig({ environment, workingDirectory }: Context): Promise<Fields> {
  const { DOCKER_CONFIG, HOME } = environment;
  const folder = DOCKER_CONFIG || (HOME && join(HOME, ".docker"));
  if (!folder) return {};
  const file = resolve(workingDirectory, folder, "config.json");
  try {
    return asRecord(JSON.parse(decodeText(await readFile(file), file).trim() || "{}"));
  } catch (error) {
    if (codeOf(error) === "ENOENT") return {};
    if (codeOf(error) === "usage") throw new DeployError("usage", messageOf(error));
    throw new DeployError(
      "usage",
      `Cannot read ${file} (${codeOf(error) ?? "invalid JSON"}). Fix the file, or deploy with --no-registry-auth.`,
    );
  }
}

function parseAuthEntry({
  auth,
  identitytoken,
  username,
  password,
}: Fields): RegistryLogin | undefined {
  if (isNonEmptyString(identitytoken)) return { identitytoken };
  if (!isNonEmptyString(auth))
    return isNonEmptyString(username) && isNonEmptyString(password)
      ? { username, password }
      : undefined;
  const [name, ...rest] = Buffer.from(auth, "base64").toString().split(":");
  return parseAuthEntry({ username: name, password: rest.join(":") });
}

async function runHelper(
  { environment: env, signal }: Context,
  helper: string,
  address: string,
): Promise<RegistryLogin | undefined> {
  const program = `docker-credential-${helper}`;
  const { execFile } = await import("node:child_process");
  const ended = Promise.withResolvers<{ readonly error: unknown; readonly output: string }>();
  const options = { env, signal, timeout: helperTimeoutMs, killSignal: "SIGKILL" } as const;
  const { stdin } = execFile(program, ["get"], options, (error, output) =>
    ended.resolve({ error, output }),
  );
  // A helper may exit without reading its input.
  stdin?.on("error", () => undefined).end(address);
  const { error, output } = await ended.promise;
  signal.throwIfAborted();
  if (codeOf(error) === "ENOENT")
    throw new DeployError(
      "usage",
      `The credential helper ${program}, set in Docker's config.json, is not installed. Install it, or remove it from that file.`,
    );
  if (output.startsWith("credentials not found")) return undefined;
  try {
    const { Username: username, Secret: secret } = asRecord(JSON.parse(output));
    return parseAuthEntry(
      username === "<token>" ? { identitytoken: secret } : { username, password: secret },
    );
  } catch {
    throw new DeployError(
      "failed",
      `${program} returned no credentials. To see why: echo ${address} | ${program} get`,
    );
  }
}

/** Used instead of zod, which every `skein up` would have to load before its first request. */
function asRecord(value: unknown): Fields {
  return typeof value === "object" ? { ...value } : {};
}

function isNonEmptyString(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}
