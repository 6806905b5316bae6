import t from "tap";
import { loadContract, routeNames } from "../../../../src/api/contract/io/route-index.ts";
import { specRules } from "../../../../src/model/spec/confinement.ts";
import type { AnyRule } from "../../../../src/model/spec/field-rules.ts";
import type { ServiceSpec, TaskTemplate } from "../../../../src/model/spec/index.ts";
import { serviceSpecSchema } from "../../../../src/model/spec/service-spec.ts";
import { serviceSpec, template, upgrade } from "../../../builders.ts";
import { AdmissionFixture, down, handlers, port, put, putSecret, volume } from "./fixture.ts";
import { createSample, isFreeText, listFields, toJsonSchema } from "./schema-fields.ts";

/**
 * Tries every field that names something with a token for `shop`: once with a name of its own, which
 * must pass, and once with one of `shop_prod`, whose prefix fits both. A new field fails these tests
 * until it is listed.
 */

const createNames = (namespace: string, dns: string, number: number) => ({
  namespace,
  dns,
  number,
  service: `${namespace}/${dns}`,
  volume: `${namespace}_data`,
  secret: `${namespace}_key`,
  network: `${namespace}_default`,
  image: `${namespace}-app`,
  host: `${dns}.example`,
});
const own = createNames("shop", "cart", 7000);
const foreign = createNames("shop_prod", "db", 8000);
type Names = typeof own;

const edge = { key: "edge", name: "edge", isExternal: true } as const;
const onEdge = { attachments: [edge] };
const route = (host: string) => ({ host, path: "/", port: 80 });
const secretFile = (name: string) =>
  ({ kind: "secret", name, version: 1, target: "/key" }) as const;
const built = (image: string) => `${image}@content:${"a".repeat(64)}`;

function createService(names: Names): ServiceSpec {
  return serviceSpec({
    namespace: names.namespace,
    name: names.dns,
    template: template({
      image: built(names.image),
      mounts: [volume(names.volume)],
      values: [secretFile(names.secret)],
    }),
    ports: [port({ published: names.number })],
    ingress: [route(names.host)],
    network: { attachments: [{ key: "default" }, edge] },
  });
}

const running = (clusterVersion?: number) =>
  new AdmissionFixture(["shop"], clusterVersion).admin(
    putSecret(own.secret),
    putSecret(foreign.secret),
    put(createService(own), createService(foreign)),
  );
const situations = {
  running,
  down: () => running().admin(down(foreign.namespace)),
  "down since the upgrade": () => running(6).admin(...upgrade, down(foreign.namespace)),
};

/** Each probe lists the ways to put a name into one field. */
type Probes<Fields> = Record<string, (names: Names) => Partial<Fields>[]>;

const label = (key: keyof Names) => `{{index .Service.Labels "${key}"}}`;
const portProbes = <Fields>(
  prefix: string,
  wrap: (fields: Parameters<typeof port>[0]) => Partial<Fields>,
): Probes<Fields> => ({
  [`${prefix}.published`]: ({ number }) => [
    wrap({ published: number }),
    wrap({ published: number, address: "127.0.0.1" }),
  ],
  [`${prefix}.count`]: ({ number }) => [wrap({ published: number - 1, count: 2 })],
  [`${prefix}.among.first`]: ({ number }) => [wrap({ among: { first: number, last: number } })],
  [`${prefix}.among.last`]: ({ number }) => [
    wrap({ published: number, among: { first: number, last: number } }),
  ],
});

const containerProbes: Probes<TaskTemplate> = {
  image: ({ image }) =>
    [image, `${image}:latest`, `docker.io/library/${image}`, built(image)].map((each) => ({
      image: each,
    })),
  platformImages: ({ image }) => [{ platformImages: { "linux/arm64": built(image) } }],
  "mounts.source": (names) =>
    [
      volume(names.volume),
      volume(label("volume")),
      volume(`${names.volume}-{{.Task.Slot}}`),
      volume(
        `shop_ {{- "${names.volume.slice("shop_".length)}"}}{{index .Service.Labels "empty"}}`,
      ),
      ...[names.image, label("image")].map(
        (source) => ({ ...volume(source), kind: "image" }) as const,
      ),
    ].map((mount) => ({ mounts: [mount] })),
  "values.name": ({ secret }) => [{ values: [secretFile(secret)] }],
  ...portProbes<TaskTemplate>("hostPorts", (fields) => ({
    hostPorts: [port({ ...fields, mode: "host" })],
  })),
};

function pod(
  fields: Partial<TaskTemplate> & { name?: string },
  main = "main",
): Partial<ServiceSpec> {
  return {
    template: template({
      pod: { main, others: [{ name: "side", role: "companion", ...template(fields) }] },
    }),
  };
}

function nested(
  prefix: string,
  wrap: (fields: Partial<TaskTemplate>) => Partial<ServiceSpec>,
): Probes<ServiceSpec> {
  return Object.fromEntries(
    Object.entries(containerProbes).map(([path, probe]) => [
      `${prefix}.${path}`,
      (names: Names) => probe(names).map(wrap),
    ]),
  );
}

const specProbes: Probes<ServiceSpec> = {
  ...nested("template", (fields) => ({ template: template(fields) })),
  ...nested("template.pod.others", (fields) => pod(fields)),
  ...portProbes<ServiceSpec>("ports", (fields) => ({ ports: [port(fields)] })),
  namespace: ({ namespace }) => [{ namespace }],
  name: ({ dns }) => [{ name: dns }, { name: dns.toUpperCase() }],
  "template.hostname": ({ dns }) =>
    [dns, label("dns")].map((hostname) => ({ template: template({ hostname }) })),
  "template.engine.domainName": ({ namespace: domainName }) => [
    {
      template: template({ hostname: "api", engine: { domainName } }),
      // No name with a dot is the token's own on a shared network.
      network: domainName === own.namespace ? {} : onEdge,
    },
  ],
  "template.pod.main": ({ dns }) => [pod({}, dns)],
  "template.pod.others.name": ({ dns }) => [pod({ name: dns })],
  "ingress.host": ({ host }) =>
    [host, `${host.toUpperCase()}.`].map((each) => ({
      ingress: [{ ...route(each), path: "/login" }],
    })),
  "ingress.https.certificate": ({ secret }) => [
    { ingress: [{ ...route(own.host), https: { certificate: secret } }] },
  ],
  "ingress.https.key": ({ secret }) => [
    { ingress: [{ ...route(own.host), https: { key: secret } }] },
  ],
  "network.aliases": ({ dns }) =>
    [dns, `${dns}.`, `${dns}-1`].map((alias) => ({ network: { ...onEdge, aliases: [alias] } })),
  "network.attachments.aliases": ({ dns }) => [
    { network: { attachments: [{ ...edge, aliases: [dns] }] } },
  ],
  "network.attachments.name": ({ network }) => [
    { network: { attachments: [{ key: "a", name: network }] } },
  ],
  "network.attachments.key": ({ network }) => [
    { network: { attachments: [{ key: network.slice("shop_".length) }] } },
  ],
  "volumes.*": (names) =>
    [names.volume, label("volume")].map((name) => ({ volumes: { [name]: {} } })),
};

/** Only the host name of a pod's main container is resolved. */
const inert = ["template.pod.others.hostname", "template.pod.others.engine.domainName"];

function ruleAt(path: string): AnyRule | undefined {
  return path
    .split(".")
    .reduce<AnyRule | undefined>(
      (rule, key) => (typeof rule === "object" ? rule[key] : rule),
      specRules,
    );
}

t.test("every spec field is classified, and each that names something has a probe", async (t) => {
  const paths = listFields(toJsonSchema(serviceSpecSchema)).map(([path]) => path);
  t.strictSame(
    paths.filter((path) => ruleAt(path) === undefined),
    [],
  );
  const owned = paths.filter((path) => ruleAt(path) === "owned");
  t.strictSame([...owned, "volumes.*"].sort(), [...Object.keys(specProbes), ...inert].sort());
});

t.test("a spec field without a rule is refused", async (t) => {
  const mounts = [{ ...volume(own.volume), hostDevice: "/dev/sda" }];
  t.match(
    new AdmissionFixture().commit(put(serviceSpec({ template: template({ mounts }) }))),
    /^forbidden.*unclassified field `hostDevice`/,
  );
});

function specsFor(probe: Probes<ServiceSpec>[string], names: Names): ServiceSpec[] {
  const labels = { volume: names.volume, image: names.image, dns: names.dns, empty: "" };
  return probe(names).map((fields) =>
    serviceSpec({ name: own.dns, labels, network: onEdge, ...fields }),
  );
}

/** Matched against `ROUTE PART.PATH`. The first match wins. */
const namingFields: readonly (readonly [RegExp, (names: Names) => string])[] = [
  [/\.namespace$|^promote(?:Service|Project) body\.to$/, ({ namespace }) => namespace],
  [
    /(?<!\.saved)\.volume$|(?:Backup|Restore) body\.as$|(?:Owner|Storage) body\.name$/,
    (names) => names.volume,
  ],
  [/Value params\.name$|\.secrets\.name$/, ({ secret }) => secret],
  [/^renewCertificate body\.host$/, ({ host }) => host],
  [/^(?:logs|accessLogs) query\.object$/, ({ service }) => service],
  [/^figureHistory query\.object$/, ({ service }) => `service/${service}`],
  [/^(?:offerImage|loadImage|compareBuild) body\.image$/, ({ image }) => built(image)],
];

const otherFields = {
  "is relative to a checked field":
    /(?:params|services|scale|load|remove|restart|finished)\.name$|\.(?:versions|within|container|snapshot)$|^reach body\.(?:host|task)$|^storageWarnings query\.service$/,
  "selects among rows that are filtered by namespace":
    /^(?:list\w+|watch\w*|whyThen|whyUrl) query\.(?:service|object|action|by|reason|of|topics|after|url)$/,
  "describes the client's own project": /^planTakeover body\.(?:only|directory|paths)\b/,
  "is only for admins":
    /^whatIf body\.takeover\.adoptions\.|(?:VolumeBackups?|Restore(?:Step)?) body\.(?:from|secret|credentials)$/,
  "selects among the backups of a checked volume":
    /(?:VolumeBackup|Restore) body\.(?:id|replica|lineage|snapshots\.id|kept\.group)$/,
  "selects among the data of a checked restore or project":
    /^advanceRestore body\.saved\.|^beginRestore body\.confirmedIds$|^removeReplacedData params\.id$/,
  "counts only for a restore of the deploy's own services": /^applyServices query\.restore$/,
  "names a node": /\.(?:node|kill|remove|drain|resume)$|(?:Volume|Storage) body\.(?:to|from)$/,
  "is content, or its digest": /\.(?:digests?|diffId|commit|commit\.id|data|labels|platform)$/,
  "is sent to a registry with the caller's own login": /^checkLogin |^isImageServed query\.image$/,
  "is a time or a search text": /query\.(?:since|removedSince|until|at|match|filter|upTo|around)$/,
  "is checked against the trust rules": /^exchangeToken body\.idToken$/,
};

const requests = await Promise.all(
  routeNames
    .filter((name) => handlers[name].permission.role !== "admin")
    .map(async (name) => {
      const contract = await loadContract(name);
      const parts = (["params", "query", "body"] as const).flatMap((part) =>
        contract[part] ? [{ part, schema: toJsonSchema(contract[part]) }] : [],
      );
      const all = parts.flatMap(({ part, schema }) => listFields(schema, [part]));
      const specField = ["services", "upgrade"].find((field) =>
        all.some(([path]) => path === `body.${field}.template.image`),
      );
      const fields = all
        .filter(([path, schema]) => isFreeText(schema) && !path.startsWith(`body.${specField}.`))
        .map(([path]) => ({
          path,
          pick: namingFields.find(([pattern]) => pattern.test(`${name} ${path}`))?.[1],
        }));
      /** A request with the token's own names, except at `foreignPath`. */
      const build = (foreignPath?: string) => {
        const values = Object.fromEntries(
          fields.flatMap(({ path, pick }) =>
            pick ? [[path, pick(path === foreignPath ? foreign : own)]] : [],
          ),
        );
        return Object.fromEntries(
          parts.map(({ part, schema }) => [
            part,
            createSample(schema, { ...values, "params.kind": "secret" }, part) as object,
          ]),
        );
      };
      return { name, fields, specField, build };
    }),
);

t.test(
  "every text field of a request is tried, or is known to name nothing of a namespace",
  async (t) => {
    const unlisted = requests
      .flatMap(({ name, fields }) =>
        fields.flatMap(({ path, pick }) => (pick ? [] : `${name} ${path}`)),
      )
      .filter((field) => !Object.values(otherFields).some((pattern) => pattern.test(field)));
    t.strictSame(unlisted, []);
  },
);

t.test("a hidden name is claimed neither by its service nor against it", async (t) => {
  const hidden = { attachments: [{ ...edge, hidesName: true as const }] };
  const named = (namespace: string, network: typeof hidden | typeof onEdge) =>
    put(serviceSpec({ namespace, name: foreign.dns, network }));
  t.match(running().commit(named("shop", onEdge)), /^forbidden/);
  t.equal(running().commit(named("shop", hidden)), "");
  const beside = new AdmissionFixture().admin(
    putSecret(own.secret),
    put(createService(own)),
    named(foreign.namespace, hidden),
  );
  t.equal(beside.commit(named("shop", onEdge)), "");
  // To show the name again is to claim it.
  const hiding = running().admin(named("shop", hidden));
  t.match(hiding.commit(named("shop", onEdge)), /^forbidden/);
});

/** The verdicts of every route that takes specs, and of the state machine. */
async function verdictsOn(fixture: AdmissionFixture, spec: ServiceSpec): Promise<string[]> {
  // A port from a range is chosen after the permission check.
  if (spec.ports.some(({ among }) => among)) return [fixture.commit(put(spec))];
  const routeVerdicts = requests
    // A takeover plan runs nothing, and looks up none of these names for such a token.
    .filter(({ name, specField }) => specField && name !== "planTakeover")
    .map(({ name, specField, build }) => {
      const specs = specField === "upgrade" ? { upgrade: spec } : { services: [spec] };
      return fixture.request(name, { ...build(), body: { ...build()["body"], ...specs } });
    });
  return [...(await Promise.all(routeVerdicts)), fixture.commit(put(spec))];
}

for (const [situation, arrange] of Object.entries(situations)) {
  t.test(`no spec field reaches a namespace that is ${situation}`, async (t) => {
    for (const [path, probe] of Object.entries(specProbes)) {
      const verdicts = async (names: Names) =>
        (
          await Promise.all(specsFor(probe, names).map((spec) => verdictsOn(arrange(), spec)))
        ).flat();
      t.strictSame((await verdicts(own)).filter(Boolean), [], `${path}: own`);
      t.strictSame(
        (await verdicts(foreign)).filter((each) => !/^(?:forbidden|port_taken)/.test(each)),
        [],
        `${path}: foreign`,
      );
    }
  });

  t.test(`no request field reaches a namespace that is ${situation}`, async (t) => {
    const fixture = arrange();
    for (const { name, fields, build } of requests) {
      for (const { path } of fields.filter(({ pick }) => pick)) {
        t.equal(await fixture.request(name, build()), "", `${name} ${path}: own`);
        t.match(await fixture.request(name, build(path)), /^forbidden/, `${name} ${path}: foreign`);
      }
    }
  });
}

t.test("only an admin may simulate an adoption", async (t) => {
  const takeover = { namespace: own.namespace, adoptions: [{ name: foreign.volume, node: "n1" }] };
  t.match(
    await running().request("whatIf", { query: {}, body: { takeover } }),
    /^forbidden: Planning a takeover/,
  );
});
