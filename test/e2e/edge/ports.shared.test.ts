import { createServer } from "node:net";
import t from "tap";
import { request } from "../../../scripts/demo/cluster.ts";
import { listen } from "../../proxy/fixtures/harness.ts";
import { shell, whyNoNode } from "../one-node.ts";
import { sharedAddress as address, useSharedNode } from "../shared-node.ts";

const other = "127.0.84.2";

t.test(
  "up publishes each Compose port syntax, and inspect redacts passwords",
  { skip: await whyNoNode(), timeout: 180_000 },
  async (t) => {
    await using one = await useSharedNode();
    await using otherServer = createServer();
    await listen(otherServer, address, 18_830);
    const web = {
      ...shell("echo -n web > /index.html; exec busybox httpd -f -p 80 -h /"),
      stop_signal: "SIGKILL",
      deploy: { update_config: { monitor: "0s" } },
      environment: { DB_PASSWORD: "s3cret", DB: "postgres://app:s3cret@db/app" },
      ports: [
        "8080:80",
        "18830-18833:80",
        `${other}:18835:80`,
        { target: 80, published: "18836-18837", host_ip: other, mode: "host" },
      ],
    };
    const { stdout } = await one.up({ web });
    t.match(stdout, "web: port 18831 (out of 18830-18833) of every node");
    t.match(stdout, `web: port 18835 on ${other} of every node`);
    const inspected = (await one.node.skein("inspect", "web", "-o", "json")).stdout;
    const onHost = Number(/127\.0\.84\.2:(1883[67])->80/.exec(inspected)?.[1]);
    const get = (host: string, port: number) => request({ host, port }).catch(({ code }) => code);
    for (const port of [8080, 18_831]) t.equal(await get(address, port), "web");
    for (const port of [18_835, onHost]) {
      t.equal(await get(other, port), "web");
      t.equal(await get(address, port), "ECONNREFUSED");
    }
    const [again, exported] = await Promise.all([
      one.up({ web }, "-o", "json"),
      one.node.skein("export"),
    ]);
    t.equal(JSON.parse(again.stdout).changes[0].action, "none");
    t.match(inspected, "postgres://app:<hidden by skein>@db/app");
    t.notMatch(inspected + again.stdout, "s3cret");
    t.match(exported.stdout, "postgres://app:s3cret@db/app");
  },
);
