import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import t, { type Test } from "tap";
import { RegistryClient } from "../../../src/features/images/io/registry-client.ts";
import { RegistryImage } from "../../../src/features/images/io/registry-image.ts";
import type { RegistryLogin } from "../../../src/model/spec/images/registry-login.ts";

const { signal } = new AbortController();
const valid = { username: "ci", password: "right" };
const expired = { username: "ci", password: "wrong" };

/** Reads from a registry on loopback that accepts only `valid`. Returns the logins that it got. */
async function startRegistry(t: Test, scheme: "Basic" | "Bearer") {
  const received: string[] = [];
  const server = createServer(({ url, headers: { authorization = "", host } }, response) => {
    const login = authorization.startsWith("Basic ") ? atob(authorization.slice(6)) : undefined;
    if (login !== undefined) received.push(login);
    const challenge = `${scheme} realm="http://${host}/token"`;
    if (login !== "ci:right" && authorization !== "Bearer granted")
      response.writeHead(401, { "www-authenticate": challenge }).end();
    else response.end(url === "/token" ? '{"token":"granted"}' : "content");
  }).listen(0, "127.0.0.1");
  t.teardown(() => void server.close().closeAllConnections());
  await once(server, "listening");
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/v2/blob`);
  const read = async (logins: readonly RegistryLogin[], maxBytes = 100) => {
    const openLogins = async () => logins;
    const client = new RegistryClient({ checkUrl: () => undefined, openLogins, signal });
    return String(await client.read(url, maxBytes));
  };
  return { read, received };
}

t.test("a login that the token server refuses does not block the next", async (t) => {
  const { read } = await startRegistry(t, "Bearer");
  t.equal(await read([expired, valid]), "content");
  await t.rejects(read([expired]), /failed \(denied\)/);
});

t.test("an identity token is not sent as a password", async (t) => {
  const { read, received } = await startRegistry(t, "Basic");
  t.equal(await read([{ identitytoken: "secret" }, valid]), "content");
  t.strictSame(received, ["ci:right"]);
});

t.test("a response above the limit is refused as too large", async (t) => {
  const { read } = await startRegistry(t, "Basic");
  await t.rejects(read([valid], 3), /failed \(too_large 3\)/);
});

t.test("only a SHA-256 digest becomes part of a registry's URL", async (t) => {
  const options = { logins: [], isInsecure: false, signal };
  t.throws(() => new RegistryImage("registry.test/web@../../other", options), /no SHA-256 digest/);
});
