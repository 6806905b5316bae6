// The application of the drill, independent of its format: web replicas, PostgreSQL and a cron job.

import { databaseImage } from "../replication/cluster.ts";

/** Each format runs in a namespace of the same name. */
export const formats = ["compose", "helm"] as const;
const components = ["web", "db", "cron"] as const;
export const mistakes = ["missing image", "too large", "never ready", "missing secret"] as const;

export type Format = (typeof formats)[number];
export type Component = (typeof components)[number];
export type Mistake = (typeof mistakes)[number] | "failing job" | "volume switch";

export type Version = { readonly number: number; readonly mistake?: Mistake };
export type Release = Readonly<Record<Component, Version>>;

export const addresses = {
  compose: { host: "compose.test", databasePort: 5432 },
  helm: { host: "helm.test", databasePort: 5433 },
} as const;

export const floatingAddress = "10.98.0.100";

export const initialReplicas = 3;
export const declaredCopies = 2;
/** The default of `max_loss`. */
export const maxLossMs = 60_000;
/** The schedule of the cron job and of the backups. */
export const everyMinute = "* * * * *";

/** The name of the database's volume or claim. A switch to another one fails, and is rolled back. */
export function volumeOf({ db }: Release): string {
  return db.mistake === "volume switch" ? `next${db.number}` : "data";
}

/** Whether a volume of the cluster is the one with a format's rows. */
export function hasRows(format: Format, { name }: { readonly name: string }): boolean {
  return name.startsWith(`${format}_data`);
}

export function hasMistake(release: Release): boolean {
  return components.some((component) => release[component].mistake);
}

export function isNeverReady(mistake: Mistake | undefined): boolean {
  return mistake === "never ready" || mistake === "volume switch";
}

function scriptOf(component: Component, { number, mistake }: Version): string {
  const neverReady = isNeverReady(mistake);
  switch (component) {
    case "web":
      return `${neverReady ? "" : `echo ${number} \`hostname\` >/www/index.html; echo >/www/ready`}
        trap exit TERM; httpd -f -h /www & wait # ${number}`;
    case "db":
      return `echo ${number} >/version; PGPORT=${neverReady ? 1234 : 5432} exec serve-postgres`;
    case "cron":
      if (mistake === "failing job") return `exit 1 # ${number}`;
      // It outwaits a pause of the database, which an operation may be allowed to cause.
      return `trap 'exit 1' INT TERM
        until PGCONNECT_TIMEOUT=3 psql -h db -c 'create table if not exists runs (at timestamptz);
          insert into runs values (now())'; do sleep 2; done # ${number}`;
  }
}

function containerOf(component: Component, version: Version) {
  const { mistake } = version;
  const image = component === "web" ? "skein-test/web:1" : databaseImage;
  return {
    // The registry is on the node's own loopback address, where nothing listens.
    image: mistake === "missing image" ? `localhost:5000/typo:${version.number}` : image,
    command: ["sh", "-c", scriptOf(component, version)],
    cpus: mistake === "too large" ? "500" : "0.05",
    secret: mistake === "missing secret" ? "typo" : "password",
  };
}

export type Container = ReturnType<typeof containerOf>;

export function containersOf(release: Release): Record<Component, Container> {
  return {
    web: containerOf("web", release.web),
    db: containerOf("db", release.db),
    cron: containerOf("cron", release.cron),
  };
}
