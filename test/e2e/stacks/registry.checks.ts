import { type Check, m1, m2 } from "./stack.ts";

export const registry: Check = async (t, stack) => {
  const certificate = await stack.makeCertificate("certs", "registry.test");
  const client = (node: string, password: string) =>
    `curl --cacert ${certificate} --connect-to ::${node}: -u ada:${password}`;
  const api = "https://registry.test/v2";
  const setPassword = async (password: string) => {
    await stack.runClient(`htpasswd -Bbc ${stack.path("users")} ada ${password}`);
    await stack.skein("secret", "set", "registry-users", "users");
  };
  await t.rejects(stack.up(), /registry-users/, "the error names the missing secret");
  await setPassword("first");
  await stack.up();

  await stack.expectOutput(`${client(m1, "first")} ${api}/`, "{}");
  const sum = await stack.runClient(
    "head -c 20M /dev/urandom | tee layer | sha256sum | head -c 64",
  );
  const upload = await stack.runClient(
    `${client(m1, "first")} -X POST -w '%header{location}' ${api}/app/blobs/uploads/`,
  );
  await stack.runClient(`${client(m2, "first")} -T layer '${upload}&digest=sha256:${sum}'`);
  t.match(await stack.skein("exec", "cache", "redis-cli", "keys", "*"), sum);

  await setPassword("second");
  await stack.expectOutput(
    `${client(m1, "second")} ${api}/app/blobs/sha256:${sum} | sha256sum`,
    sum,
  );
  await t.rejects(stack.runClient(`${client(m1, "first")} ${api}/`), /error: 401/);
};
