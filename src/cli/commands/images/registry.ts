// Implements `skein registry`, which manages the cluster's registry credentials.

import { findDockerLogin } from "../../../client/deploy/images/docker-logins.ts";
import { storeLogin } from "../../../client/deploy/images/store-login.ts";
import { readSecretText } from "../../../client/deploy/secrets/read-secret-file.ts";
import {
  loginName,
  normalizeRegistry,
  type RegistryLogin,
  registryOf,
} from "../../../model/spec/images/registry-login.ts";
import { maxValueBytes } from "../../../model/spec/storage/stored-value-spec.ts";
import { formatAge, formatTable } from "../../output/table.ts";
import { askHidden } from "../../session/ask-hidden.ts";
import { CliError } from "../../session/cli-error.ts";
import { noteDefaultNamespace, type Session, show } from "../../session/session.ts";

type LoginOptions = { readonly username?: string; readonly passwordStdin?: boolean };

/** `skein registry login` */
export async function logIn(
  session: Session,
  address: string,
  options: LoginOptions,
): Promise<void> {
  const { client, namespace, signal } = session;
  const registry = normalizeRegistry(address);
  if (!/^[\w.:[\]-]+$/.test(registry) || registryOf(`${registry}/image`) !== registry) {
    // Do not echo the address: it may be `USER:PASSWORD@HOST`.
    throw new CliError(
      "usage",
      "Invalid registry address. Name the registry as in image names: HOST[:PORT], such as registry.example.com:5000",
    );
  }
  noteDefaultNamespace(session, "the login");
  const login = await readLogin(session, registry, options);
  const { verdict, reason } = await client.call("checkLogin", {
    body: { registry, login },
    signal,
  });
  if (verdict === "refused")
    throw new CliError(
      "failed",
      `${registry} rejected this login, so it is not stored: ${reason}\nCheck the user name and the password.`,
    );
  if (verdict === "unknown")
    session.note(
      `warning: the login could not be verified: ${reason}\nIt is stored anyway. If pulls fail, log in again.\n`,
    );
  await storeLogin(session, loginName(registry, namespace), login);
  show(
    session,
    { registry, namespace: namespace ?? null },
    () => `The login to ${registry} is stored for ${formatScope(namespace)}.\n`,
  );
}

async function readLogin(
  session: Session,
  registry: string,
  options: LoginOptions,
): Promise<RegistryLogin> {
  const { passwordStdin } = options;
  let { username } = options;
  const fullCommand = `skein registry login ${registry} -u NAME --password-stdin`;
  if (username === undefined && !passwordStdin) {
    const known = await findDockerLogin(session, registry);
    if (known !== undefined) return known;
    if (session.ask === undefined)
      throw new CliError(
        "usage",
        `Docker has no login to ${registry} here. Give one: ${fullCommand}`,
      );
    username = (await session.ask(`User name at ${registry}: `)).trim();
  }
  if (!username || !(passwordStdin || process.stdin.isTTY))
    throw new CliError("usage", `A login needs a name and a password: ${fullCommand}`);
  const limit = { what: "the password", maxBytes: maxValueBytes.login };
  const typed = passwordStdin
    ? await readSecretText(session, "-", limit)
    : await askHidden(session, "Password: ", "Login cancelled. Nothing is stored.");
  const password = typed.replace(/\r?\n$/, "");
  if (password === "")
    throw new CliError(
      "usage",
      "The password is empty. Enter the password or access token for the registry.",
    );
  return { username, password };
}

/** `skein registry ls` */
export async function listLogins(session: Session): Promise<void> {
  const logins = (await fetchLogins(session)).filter(
    ({ namespace }) => namespace === null || namespace === (session.namespace ?? namespace),
  );
  show(session, logins, () =>
    formatTable(
      ["REGISTRY", "NAMESPACE", "KEPT", "USED BY", "AGE"],
      logins.map((login) => [
        login.registry,
        login.namespace ?? "(all)",
        login.goesWithUsers ? "while used" : "until logout",
        login.usedBy.join(",") || "-",
        formatAge(login.changedAt, session.now()),
      ]),
    ),
  );
}

/** `skein registry logout` */
export async function logOut(session: Session, address: string): Promise<void> {
  const { client, namespace, signal } = session;
  const registry = normalizeRegistry(address);
  const logins = await fetchLogins(session);
  for (const other of logins) {
    if (other.registry !== registry || other.namespace === null || other.namespace === namespace)
      continue;
    session.note(
      `${other.namespace} has its own login. To remove that: skein registry logout ${registry} -n ${other.namespace}\n`,
    );
  }
  const scopes = logins.filter((each) => each.registry === registry).map((each) => each.namespace);
  if (scopes.length > 0 && !scopes.includes(namespace ?? null)) {
    const which = namespace === undefined ? "that all namespaces share" : `for ${namespace}`;
    throw new CliError("not_found", `${registry} has no login ${which}. See: skein registry ls`);
  }
  await client.call("removeValue", {
    params: { kind: "login", name: loginName(registry, namespace) },
    signal,
  });
  show(
    session,
    { registry, namespace: namespace ?? null },
    () => `The login to ${registry} for ${formatScope(namespace)} is removed.\n`,
  );
}

async function fetchLogins({ client, signal }: Session) {
  const values = await client.call("listValues", { query: { kind: "login" }, signal });
  return values.map(({ name, goesWithUsers, usedBy, versions }) => {
    const [registry = name, namespace = null] = name.split("@").reverse();
    return {
      registry,
      namespace,
      goesWithUsers,
      usedBy,
      changedAt: versions.at(-1)?.createdAt ?? "",
    };
  });
}

function formatScope(namespace: string | undefined): string {
  return namespace === undefined ? "all namespaces" : `namespace ${namespace}`;
}
