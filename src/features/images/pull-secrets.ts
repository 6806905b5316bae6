// Reads registry credentials from a Secret in the format of Docker's configuration.

import { z } from "zod";
import {
  normalizeRegistry,
  type RegistryLogin,
  registryOf,
} from "../../model/spec/images/registry-login.ts";

const text = z.string().nullish();
const entrySchema = z.object({ username: text, password: text, auth: text, identitytoken: text });
const entriesSchema = z.record(z.string(), entrySchema);

/** The credentials for an image, most specific first. A malformed Secret has none. */
export function findPullLogins(
  values: ReadonlyMap<string, Uint8Array>,
  image: string,
): readonly RegistryLogin[] {
  return Object.entries(parseEntries(values))
    .filter(([address]) => covers(address, image))
    .sort(([a], [b]) => b.length - a.length)
    .flatMap(([, entry]) => toLogin(entry) ?? []);
}

function parseEntries(values: ReadonlyMap<string, Uint8Array>) {
  const parse = (key: string) => JSON.parse(new TextDecoder().decode(values.get(key)));
  try {
    return entriesSchema.parse(
      values.has(".dockerconfigjson") ? parse(".dockerconfigjson").auths : parse(".dockercfg"),
    );
  } catch {
    return {};
  }
}

/** An address may have `*` for a label of the host name, and the start of a repository's path. */
function covers(address: string, image: string): boolean {
  const registry = registryOf(image);
  const [pattern, labels] = [normalizeRegistry(address).split("."), registry.split(".")];
  const path = address.replace(/^(?:https?:\/\/)?[^/]*(?:\/v[12](?=\/|$))?\/?/, "");
  const repository =
    normalizeRegistry(image) === registry ? image.slice(image.indexOf("/") + 1) : image;
  return (
    pattern.length === labels.length &&
    pattern.every((each, i) => each === "*" || each === labels[i]) &&
    repository.startsWith(path)
  );
}

function toLogin({
  username,
  password,
  auth,
  identitytoken,
}: z.infer<typeof entrySchema>): RegistryLogin | undefined {
  if (identitytoken) return { identitytoken };
  const [, user = username, secret = password] =
    /^([^:]*):(.*)$/s.exec(Buffer.from(auth ?? "", "base64").toString()) ?? [];
  return user && secret ? { username: user, password: secret } : undefined;
}
