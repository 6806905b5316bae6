// Real cosign against a real registry, behind a relay that fails chosen requests.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import { request as requestTls } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import t from "tap";
import { deliveryToolsPath } from "../../../../scripts/delivery-tools.ts";
import {
  findOnlineOnlyVersion,
  verifySignature,
} from "../../../../src/features/policy/images/io/cosign.ts";
import { messageOf } from "../../../../src/lib/index.ts";
import {
  createDirectory,
  packChart,
  startChartRegistry,
} from "../../../automation/gitops/charts/chart-server.ts";
import { needs, signal } from "../../../automation/gitops/render-harness.ts";

type Fault = { readonly path: RegExp; readonly respond: (response: ServerResponse) => void };

process.env["PATH"] = deliveryToolsPath;
const refuse = (status: number) => (response: ServerResponse) => response.writeHead(status).end();

t.test(
  "a registry's fault never makes a signed image unsigned",
  needs("cosign", "helm", "docker-registry"),
  async (t) => {
    const registry = await startChartRegistry(t);
    await registry.push(await packChart("1.0.0"));
    const auth = `${registry.login.username}:${registry.login.password}`;
    let fault: Fault | undefined;
    const relay = createServer((request, response) => {
      const { url = "", method } = request;
      if (fault?.path.test(url)) return fault.respond(response);
      const headers = { ...request.headers, "x-forwarded-proto": "http" };
      const upstream = requestTls(
        `https://${registry.host}${url}`,
        { method, headers, auth, ca: registry.ca },
        (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
      );
      request.pipe(upstream).on("error", () => response.destroy());
    });
    await once(relay.listen(0, "127.0.0.1"), "listening");
    t.teardown(() => relay.close().closeAllConnections());
    const host = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
    const image = `${host}/charts/db:1.0.0`;
    const cwd = await createDirectory(t);
    // The relay refuses tunnels, so cosign cannot reach Sigstore.
    const env = {
      PATH: deliveryToolsPath,
      HOME: cwd,
      COSIGN_PASSWORD: "",
      HTTPS_PROXY: `http://${host}`,
    };
    const cosign = (args: string) => promisify(execFile)("cosign", args.split(" "), { cwd, env });
    for (const name of ["ours", "theirs"])
      await cosign(`generate-key-pair --output-key-prefix=${name}`);
    // cosign 2.5 lacks this flag, and signs in its own format instead of with a bundle.
    const writesBundles = (await cosign("sign --help")).stdout.includes("--use-signing-config");
    const offline = `${writesBundles ? "--use-signing-config=false " : ""}--tlog-upload=false`;
    const sign = (name: string) =>
      cosign(`sign --yes --key=${name}.key ${offline} --allow-http-registry ${image}`);
    const settings = { keys: [readFileSync(join(cwd, "ours.pub"), "utf8")], identities: [] };
    const verify = (given?: Fault) => {
      fault = given;
      return verifySignature(image, settings, { env, isInsecure: true, signal }).then(
        (verdict) => Object.values(verdict).join(": "),
        (error: unknown) => `unavailable: ${messageOf(error)}`,
      );
    };

    t.match(await verify(), /^denied: it has no signature:/);
    await sign("theirs");
    t.match(await verify(), /^denied: .* by a signer/);
    await sign("ours");
    t.equal(await verify(), "allowed");
    const lookup = writesBundles ? /referrers/ : /\.sig$/;
    const manifests = writesBundles ? /manifests\/sha256:/ : lookup;
    const faults: Record<string, Fault> = {
      "a throttled lookup": { path: lookup, respond: refuse(429) },
      "a dropped connection": { path: lookup, respond: (response) => response.destroy() },
      "forbidden signature manifests": { path: manifests, respond: refuse(403) },
      "unavailable blobs": { path: /blobs/, respond: refuse(503) },
      "truncated blobs": { path: /blobs/, respond: (response) => response.end("{") },
    };
    for (const [name, given] of Object.entries(faults))
      t.match(await verify(given), /^unavailable/, name);
  },
);

t.test("the versions that need Sigstore for a key are recognized", needs("cosign"), async (t) => {
  t.equal(await findOnlineOnlyVersion({ signal }), undefined);
  const directory = await createDirectory(t);
  const script = `#!/bin/sh\nPATH='${deliveryToolsPath}'\ncosign "$@" | sed -E 's/3\\.[0-9]+\\.[0-9]+/3.0.2/'`;
  writeFileSync(join(directory, "cosign"), script, { mode: 0o755 });
  process.env["PATH"] = `${directory}:${deliveryToolsPath}`;
  t.equal(await findOnlineOnlyVersion({ signal }), "3.0.2");
});
