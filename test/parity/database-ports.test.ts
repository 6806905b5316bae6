// A database port on all addresses gets a warning, until the manifest says that this is meant.

import { parseValid, webFile } from "../compose/parse.ts";
import { service } from "../features/alerts/routes.ts";
import { testParity } from "./table.ts";
import { toObjects, type Workload } from "./workload.ts";

const warning = "the PostgreSQL port 5432 is published on all addresses";

function warnsInCompose(port: string): boolean {
  return parseValid(webFile(`ports: [${port}]`))
    .notices.join()
    .includes(warning);
}

async function warnsOfObject({ api }: Workload, object: object): Promise<boolean> {
  const response = await api.tryApply(object);
  if (response.status >= 300) throw new Error(response.body.message);
  return response.warnings.includes(warning);
}

const expected = { byDefault: true, whenPrivate: false, whenConfirmed: false };

testParity([
  {
    situation: "a database port on every node",
    run: async (web) => {
      if (web.kind === "Compose")
        return {
          byDefault: warnsInCompose("5432:5432"),
          whenPrivate: warnsInCompose("127.0.0.1:5432:5432"),
          whenConfirmed: warnsInCompose("0.0.0.0:5432:5432"),
        };
      const spec = { type: "LoadBalancer", ports: [{ port: 5432, targetPort: "sql" }] };
      const confirmed = { name: "web", annotations: { "skein.internal/public": "true" } };
      const restricted = service({ ...spec, loadBalancerSourceRanges: ["10.0.0.0/8"] });
      return {
        byDefault: await warnsOfObject(web, service(spec)),
        whenPrivate: await warnsOfObject(web, restricted),
        whenConfirmed: await warnsOfObject(web, { ...service(spec), metadata: confirmed }),
      };
    },
    expected,
  },
  {
    situation: "a database port on the node of its task",
    run: async (web) => {
      const warns = async (address?: string) => {
        if (web.kind === "Compose") {
          const port = { target: 5432, published: 5432, mode: "host", host_ip: address };
          return warnsInCompose(JSON.stringify(port));
        }
        const ports = [{ containerPort: 5432, hostPort: 5432, hostIP: address }];
        const [workload = {}] = toObjects(web.kind, { container: { ports } });
        return await warnsOfObject(web, workload);
      };
      return {
        byDefault: await warns(),
        whenPrivate: await warns("127.0.0.1"),
        whenConfirmed: await warns("0.0.0.0"),
      };
    },
    expected,
  },
]);
