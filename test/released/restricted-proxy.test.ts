import { join } from "node:path";
import t from "tap";
import { silentLogger } from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import type { ProxyOptions } from "../../src/model/spec/network/ingress-spec.ts";
import { startProxyClient } from "../../src/proxy/io/control/proxy-client.ts";
import { indexTable } from "../../src/proxy/table/indexed-table.ts";
import {
  backend,
  configuration,
  freePort,
  local,
  plan,
  published,
  sendRequest,
  shortDirectory,
  startBackend,
} from "../proxy/fixtures/harness.ts";
import { checkOutRelease, releases } from "./release.ts";

const { commit } = releases["0.3"];
const directory = shortDirectory(t);
const program = checkOutRelease(directory, commit);
const skip = program === undefined && `this checkout does not have commit ${commit}`;

t.test(
  "the proxy process of 0.3 closes the hosts and ports that become restricted",
  { skip },
  async (t) => {
    const signal = AbortSignal.timeout(120_000);
    const socketPath = join(directory, "proxy.sock");
    const main = join(String(program), "../../test/proxy/fixtures/proxy-main.ts");
    const settings = await configuration("n1");
    const client = await startProxyClient({
      socketPath,
      command: [process.execPath, main, socketPath],
      configuration: settings,
      logger: silentLogger,
      clock: systemClock,
    });
    t.teardown(() => client.stop());
    const replica = local("a", (await startBackend(t, "web")).port);
    const port = await freePort();
    const setRoutes = (options: ProxyOptions) => {
      const hostRoutes = [
        { host: "shop.test", path: "/" },
        { host: "shop.test", path: "/admin", options },
        { host: "blog.test", path: "/" },
      ].map((route) => ({ ...route, backend: backend(replica) }));
      const { allow } = options;
      const publishedPorts = [{ ...published(port, [replica]), ...(allow && { allow }) }];
      return client.setTable(indexTable(plan({ hostRoutes, publishedPorts })), { signal });
    };
    const statusOf = async (host: string, path: string) =>
      (await sendRequest(settings.httpPort, { host, path })).status;

    for (const options of [{ forwardAuth: { url: "http://auth/" } }, { allow: ["10.0.0.0/8"] }]) {
      await setRoutes({});
      t.equal(await statusOf("shop.test", "/admin"), 200);
      t.equal((await sendRequest(port)).status, 200);
      await setRoutes(options);
      for (const path of ["/admin", "//%61dmin", "/"])
        t.equal(await statusOf("shop.test", path), 503, path);
      t.equal(await statusOf("blog.test", "/"), 200, "other hosts are served");
      t.match(JSON.stringify(client.warnings()), "returns 503 for shop.test");
    }
    await t.rejects(sendRequest(port), { code: "ECONNREFUSED" });
  },
);
