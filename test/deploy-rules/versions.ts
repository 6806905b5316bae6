// The versions of the project `shop`, in terms that both a Compose file and manifests can express.

import { type Random, randomBelow } from "../../src/lib/index.ts";

/** The values of each setting. The first is the most common. */
const choices = {
  /** The name of the main service. */
  name: ["web", "app"],
  release: [1, 2, 3],
  /** Only `skein up` builds. The other ways pull the release. */
  isBuilt: [false, true],
  variable: [undefined, "a", "b"],
  user: [undefined, 1000],
  replicas: [1, 2],
  secret: ["sandbox", "live", undefined],
  config: [undefined, "a", "b"],
  uploads: [undefined, "/uploads", "/srv"],
  network: [undefined, "front"],
  /** The path of the main route, if there is one. */
  path: ["/", "/app", undefined],
  allow: ["office", "everyone", "private", undefined],
  users: [undefined, "ann bob", "ann guest", "ann2 bob"],
  /** The release of the second service, `api`. */
  api: [undefined, 1, 2],
  /** These go to the main service if they name `api`, and there is none. */
  apiRoute: [undefined, "main", "api"],
  port: [undefined, "main", "api"],
  portNumber: [8080, 8081, 8080, 80],
  isPortLocal: [false, true],
  hasMigration: [false, true],
  database: [undefined, "17.1", "17.2", "18.1"],
  isDatabasePublished: [false, true],
  /** The content of the secret that the main route has as its certificate. Only in Compose files. */
  certificate: [undefined, "spring", "summer", "autumn"],
} as const;

type Setting = keyof typeof choices;

/** Mistakes that show once the release runs. */
export const failures = ["main crashes", "api crashes", "migration fails", "no image"] as const;
/** Mistakes for which a new cluster refuses the input too. */
export const mistakes = ["unknown key", "port twice", "bad secret"] as const;

type Fault = (typeof failures | typeof mistakes)[number] | "database cannot start";
export type Version = { readonly [Name in Setting]: (typeof choices)[Name][number] } & {
  readonly fault?: Fault;
  /** The image of the migration, if it is not that of the release. */
  readonly migrationImage?: string | undefined;
};

export const networks = {
  office: ["192.0.2.0/24", "2001:db8::/32"],
  everyone: ["0.0.0.0/0", "::/0"],
  private: ["10.0.0.0/8"],
} as const;

const settings = Object.keys(choices) as Setting[];

export function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[randomBelow(random, items.length)] as Item;
}

/** Draws versions that differ in a few settings only, as those of a real project do. */
export function drawPool(random: Random, size: number): readonly Version[] {
  const drawValue = (name: Setting) => [name, pick<unknown>(random, choices[name])];
  const drawUsual = (name: Setting) =>
    random.next() < 0.4 ? [name, choices[name][0]] : drawValue(name);
  const base = Object.fromEntries(settings.map(drawUsual));
  const varying = settings.filter(() => random.next() < 0.35);
  return Array.from({ length: size }, () => ({
    ...base,
    ...Object.fromEntries(varying.map(drawValue)),
  }));
}

/** Adds a fault, and the service that has it. */
export function withFault(version: Version, fault: Fault): Version {
  if (fault === "api crashes") return { ...version, api: version.api ?? 1, fault };
  if (fault === "migration fails") return { ...version, hasMigration: true, fault };
  return { ...version, fault };
}

/** The name of the service that has the route `/api`, or the published port. */
export function findOwner(version: Version, what: "apiRoute" | "port"): string | undefined {
  if (version[what] === undefined) return undefined;
  return version[what] === "api" && version.api !== undefined ? "api" : version.name;
}

/** The services that only other versions have. */
export function listAbsentServices({ name, api, hasMigration, database }: Version): string[] {
  const present = [name, api && "api", hasMigration && "migrate", database && "db"];
  return [...choices.name, "api", "migrate", "db"].filter((each) => !present.includes(each));
}

export function isMistake({ fault }: Version): boolean {
  return mistakes.some((each) => each === fault);
}

export function imageOf({ release, fault }: Version): string {
  return `registry.test/shop:${fault === "no image" ? "missing" : release}`;
}

/** The lines of an htpasswd file. `ann2` is `ann` with another password. */
export function listUsers(users: string): readonly string[] {
  return users.split(" ").map((id) => `${id.replace(/\d/, "")}:$2y$08$${id.padEnd(53, ".")}`);
}

/** Lists the settings that do not have their most common value. */
export function describeVersion(version: Version): string {
  const unusual = settings.filter((name) => version[name] !== choices[name][0]);
  return unusual.map((name) => `${name}=${version[name] ?? "none"}`).join(", ");
}
