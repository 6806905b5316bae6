// Debian's Glewlwyd, an OpenID Connect provider in C, on loopback with a database of its own.

import { spawn } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { shortDirectory, type TestScope } from "../../e2e/directory.ts";
import { freePort } from "../../proxy/fixtures/harness.ts";
import { until } from "../../until.ts";
import { clientId } from "./provider.ts";

const program = "/usr/bin/glewlwyd";

export const whyNoGlewlwyd = !existsSync(program) && "needs Debian's glewlwyd";
export const account = { username: "ann", password: "a password of the test" };

export async function startGlewlwyd(t: TestScope) {
  const port = await freePort();
  const origin = `http://127.0.0.1:${port}`;
  const child = spawn(program, [`--config-file=${writeFiles(shortDirectory(t), port)}`], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  const exited = once(child, "exit");
  t.teardown(async () => {
    child.kill("SIGKILL");
    await exited;
  });
  const post = async (path: string, body: object, cookie = "") => {
    const headers = { "content-type": "application/json", cookie };
    const request = { method: "POST", headers, body: JSON.stringify(body) };
    const response = await fetch(`${origin}/api/${path}`, request);
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return response;
  };
  // The package's schema creates this account.
  const admin = { username: "admin", password: "password" };
  const { headers } = await until("Glewlwyd responds", () =>
    post("auth/", admin).catch(() => undefined),
  );
  const cookie = headers.get("set-cookie")?.split(";")[0];
  const issuer = `${origin}/api/oidc`;
  await post("mod/plugin/", describePlugin(issuer), cookie);
  await post("user/", { ...account, scope: ["openid"], groups: ["staff", "ops"] }, cookie);
  return {
    issuer,
    /** Glewlwyd compares the port of the URI too. */
    registerClient: async (redirectUri: string) => {
      const grants = { authorization_type: ["code", "refresh_token"], redirect_uri: [redirectUri] };
      await post("client/", { client_id: clientId, confidential: false, ...grants }, cookie);
    },
  };
}

/** Returns the path of the configuration. */
function writeFiles(directory: string, port: number): string {
  const databasePath = join(directory, "glewlwyd.db");
  using database = new DatabaseSync(databasePath);
  database.exec("PRAGMA synchronous = OFF");
  database.exec(readFileSync("/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3", "utf8"));
  database.exec(`
    UPDATE g_scope SET gs_password_required = 1 WHERE gs_name = 'openid';
    UPDATE g_user_module_instance SET gumi_parameters = json_set(gumi_parameters,
      '$."data-format".groups', json('{"multiple":true,"read":true,"write":true}'))`);
  // Glewlwyd serves no symbolic links, and Debian 12's config.json leads to a folder.
  const pages = join(directory, "webapp");
  const filter = (path: string) => !path.endsWith("config.json") && existsSync(path);
  cpSync("/usr/share/glewlwyd/webapp", pages, { recursive: true, dereference: true, filter });
  cpSync("/usr/share/glewlwyd/templates/config.json", join(pages, "config.json"));
  const noModules = join(directory, "no-modules");
  mkdirSync(noModules);
  const path = join(directory, "glewlwyd.conf");
  writeFileSync(
    path,
    `port=${port}
    bind_address="127.0.0.1"
    external_url="http://127.0.0.1:${port}"
    login_url="login.html"
    api_prefix="api"
    static_files_path="${pages}/"
    static_files_mime_types=({extension=".html"; mime_type="text/html"},
      {extension=".css"; mime_type="text/css"}, {extension=".js"; mime_type="text/javascript"},
      {extension=".json"; mime_type="application/json"})
    log_mode="console"
    log_level="ERROR"
    cookie_secure=0
    hash_algorithm="SHA512"
    user_module_path="/usr/lib/glewlwyd/user"
    user_middleware_module_path="${noModules}"
    client_module_path="/usr/lib/glewlwyd/client"
    user_auth_scheme_module_path="/usr/lib/glewlwyd/scheme"
    plugin_module_path="/usr/lib/glewlwyd/plugin"
    database={type="sqlite3"; path="${databasePath}"}\n`,
  );
  return path;
}

function describePlugin(iss: string) {
  const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 });
  const parameters = {
    iss,
    "jwt-type": "rsa",
    "jwt-key-size": "256",
    key: privateKey.export({ type: "pkcs8", format: "pem" }),
    cert: publicKey.export({ type: "spki", format: "pem" }),
    "jwks-show": true,
    "auth-type-code-enabled": true,
    "auth-type-refresh-enabled": true,
    "pkce-allowed": true,
    "pkce-required": true,
    "allowed-scope": ["openid"],
    claims: [{ name: "groups", "user-property": "groups", type: "string", mandatory: true }],
  };
  return { module: "oidc", name: "oidc", display_name: "OpenID Connect", parameters };
}
