import { execFileSync } from "node:child_process";
import { globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "yaml";
import { root } from "../../scripts/run.ts";
import { registryOf, toServerAddress } from "../../src/model/spec/images/registry-login.ts";

/** The default project, for hints and for pages without their own Compose file. */
export const shop = `
name: shop
services:
  web:
    image: example/web:1
    ports: ["8080:80"]
    x-ingress: ["shop.localhost:80"]
    deploy: {replicas: 4}
  db: {image: "postgres:17", volumes: ["data:/data"], deploy: {replicas: 2}}
  backup: {image: "example/backup:1", x-schedule: {cron: "0 3 29 2 *"}}
volumes:
  data:
`;

/** A smaller project for commands that start and stop tasks. */
export const smallShop = shop
  .replace(/replicas: \d/g, "replicas: 1")
  .replace(/^ {4}(?:ports|x-ingress).*\n/gm, "");

/** The project for commands that add and remove nodes. */
export const stateless = "services: {web: {image: example/web:1}}";

type Service = {
  readonly image?: string;
  readonly depends_on?: object;
  readonly deploy?: { readonly update_config?: object; readonly replicas?: number };
};
type Compose = { readonly name?: string; readonly services: Record<string, Service> };

const parsed = new Map<string, Required<Compose>>();

export function read(manifest: string): Required<Compose> {
  return parsed.getOrInsertComputed(manifest, () => ({
    name: "shop",
    ...parse(manifest, { merge: true }),
  }));
}

/**
 * Speeds up a manifest with at most four replicas and no monitor period, and adds missing
 * dependencies.
 */
export function speedUp(manifest: string): string {
  const { services, ...rest }: Compose = parse(
    manifest
      .replace(/bake: \w+/, "bake: 0s")
      .replace(/replicas: (?:[5-9]|\d\d+)\b/g, "replicas: 4"),
    { merge: true },
  );
  for (const { depends_on: needed = [] } of Object.values(services)) {
    for (const name of Array.isArray(needed) ? needed : Object.keys(needed)) {
      services[name] ??= {
        image: "example/web:1",
        ...(name === "migrate"
          ? { restart: "no" }
          : { healthcheck: { test: "true", interval: "1s" } }),
      };
    }
  }
  for (const [name, service] of Object.entries(services)) {
    if (/x-schedule|-job"|"service:/.test(JSON.stringify(service))) continue;
    const update = { ...service.deploy?.update_config, monitor: "0s" };
    services[name] = { ...service, deploy: { ...service.deploy, update_config: update } };
  }
  return JSON.stringify({ ...rest, services }, undefined, 2);
}

const login = { auth: btoa("deploy:secret") };

/** The files that the docs expect next to their Compose file. */
const fixtures = {
  ".env": "DB_PASSWORD=secret\n",
  ".docker/config.json": JSON.stringify({
    auths: { "registry.example.com": login, [toServerAddress(registryOf("web"))]: login },
  }),
  "cluster-backup.env": "RESTIC_PASSWORD=secret\n",
  "data/row": "1\n",
  "db-password.txt": "secret\n",
  "dump.sql": "select 1;\n",
  hook: "#!/bin/sh\ncat >/dev/null\n",
  "html/index.html": "hello\n",
  "nginx.conf": "events {}\n",
  "phrase.txt": "a phrase that is long enough\n",
  "production.yaml": "services: {web: {environment: {STAGE: production}}}\n",
  "site.conf": "name = shop\n",
  "stack.yml": "{name: stack, services: {web: {image: example/web:1}}}\n",
  "cosign.pub": `-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEGFefq5JtTgQGHqN2/N46kJoKer7J
c/wRt0MW5Ro+06sUpAv/9arzKZXo1a93J9SVhrvVXJss+gr6xi6pc2iY4A==
-----END PUBLIC KEY-----
`,
  "token.txt": "secret\n",
  "web/Dockerfile": "FROM example/web:1\nENV BUILT=1\n",
};

export function writeFixtures(folder: string): void {
  const examples = globSync("examples/*.yaml", { cwd: root }).map(
    (path) => [path, speedUp(readFileSync(join(root, path), "utf8"))] as const,
  );
  for (const [path, text] of [...Object.entries(fixtures), ...examples]) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text, { mode: 0o755 });
  }
  const script = `tar -czf data.tgz -C data .
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=shop \\
      -addext subjectAltName=DNS:shop.example.com -keyout privkey.pem -out fullchain.pem
    cp privkey.pem key.pem`;
  execFileSync("sh", ["-ec", script], { cwd: folder, stdio: "pipe" });
}
