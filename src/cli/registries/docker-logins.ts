import { readFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { z } from "zod";
import { codeOf } from "../../kernel/index.ts";
import {
  loginSchema,
  type RegistryLogin,
  registryAt,
  serverAddressOf,
} from "../../spec/registry-login.ts";
import { CliError } from "../cli-error.ts";
import type { Session } from "../session.ts";

type Here = Pick<Session, "environment" | "workingDirectory" | "signal">;

/** A helper may ask its user to unlock a key ring. */
const helperTimeoutMs = 60_000;

const text = z.string().optional();
const entrySchema = z.object({ auth: text, username: text, password: text, identitytoken: text });
const configSchema = z.object({
  auths: z.record(z.string(), entrySchema).nullish(),
  credHelpers: z.record(z.string(), z.string()).nullish(),
  credsStore: text,
});
const answerSchema = z.object({ Username: z.string(), Secret: z.string() });

/**
 * What `docker pull` would use here: of the registry's own helper, else of the helper for all,
 * else of the file. No error quotes the file or a helper, as either may hold a password.
 */
export async function dockerLoginFor(
  here: Here,
  registry: string,
): Promise<RegistryLogin | undefined> {
  const { auths, credHelpers, credsStore } = await readConfig(here);
  const usual = serverAddressOf(registry);
  const keyIn = (map: object) =>
    Object.hasOwn(map, usual)
      ? usual
      : (Object.keys(map).find((key) => registryAt(key) === registry) ?? usual);
  const address = keyIn(auths ?? {});
  const helper = credHelpers?.[keyIn(credHelpers)] ?? credsStore;
  return helper ? await askHelper(here, helper, address) : loginOfEntry(auths?.[address] ?? {});
}

async function readConfig({
  environment,
  workingDirectory,
}: Here): Promise<z.infer<typeof configSchema>> {
  const { DOCKER_CONFIG, HOME } = environment;
  const folder = DOCKER_CONFIG || (HOME && join(HOME, ".docker"));
  if (!folder) return {};
  const file = resolve(workingDirectory, folder, "config.json");
  try {
    return configSchema.parse(JSON.parse((await readFile(file, "utf8")).trim() || "{}"));
  } catch (error) {
    if (codeOf(error) === "ENOENT") return {};
    throw new CliError(
      "usage",
      `${file} cannot be read (${codeOf(error) ?? "not as Docker writes it"}).`,
    );
  }
}

function loginOfEntry({
  auth,
  identitytoken,
  ...plain
}: z.infer<typeof entrySchema>): RegistryLogin | undefined {
  if (identitytoken) return { identitytoken };
  if (!auth) return loginSchema.safeParse(plain).data;
  const [username, ...rest] = Buffer.from(auth, "base64").toString().split(":");
  return loginSchema.safeParse({ username, password: rest.join(":") }).data;
}

async function askHelper(
  { environment: env, signal }: Here,
  helper: string,
  address: string,
): Promise<RegistryLogin | undefined> {
  const program = `docker-credential-${helper}`;
  const { execFile } = await import("node:child_process");
  const ended = Promise.withResolvers<{ readonly error: unknown; readonly output: string }>();
  const how = { env, signal, timeout: helperTimeoutMs, killSignal: "SIGKILL" } as const;
  const { stdin } = execFile(program, ["get"], how, (error, output) =>
    ended.resolve({ error, output }),
  );
  // One that ends without reading says so by its status.
  stdin?.on("error", () => undefined).end(address);
  const { error, output } = await ended.promise;
  signal.throwIfAborted();
  if (codeOf(error) === "ENOENT")
    throw new CliError("usage", `${program}, which Docker's config.json names, is not installed.`);
  if (output.startsWith("credentials not found")) return undefined;
  try {
    const { Username: username, Secret: secret } = answerSchema.parse(JSON.parse(output));
    return loginSchema.safeParse(
      username === "<token>" ? { identitytoken: secret } : { username, password: secret },
    ).data;
  } catch {
    throw new CliError(
      "failed",
      `${program} gave no login. To see why: echo ${address} | ${program} get`,
    );
  }
}
