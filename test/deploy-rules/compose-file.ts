// A version of the project as a Compose file, with its variables.

import { findOwner, imageOf, listUsers, networks, type Version } from "./versions.ts";

export function toComposeFile(version: Version): string {
  const { name, fault, secret, config, uploads, network, api, hasMigration, database } = version;
  const services = {
    [name]: toMainService(version),
    ...(api && { api: toApi(version) }),
    ...(hasMigration && { migrate: toMigration(version) }),
    ...(database && { db: toDatabase(version) }),
  };
  return JSON.stringify({
    name: "shop",
    services,
    volumes: { ...(uploads && { uploads: {} }), ...(database && { data: {} }) },
    networks: { ...(network && { [network]: {} }) },
    configs: { ...(config && { settings: { content: config } }) },
    secrets: {
      ...(secret && { key: { environment: "KEY" } }),
      ...(version.certificate && { pem: { environment: "PEM" } }),
      ...(fault === "bad secret" && { absent: { external: true } }),
    },
  });
}

export function toVariables({ secret, certificate }: Version): Readonly<Record<string, string>> {
  return { ...(secret && { KEY: secret }), ...(certificate && { PEM: certificate }) };
}

function toMainService(version: Version) {
  const { name, fault, variable, user, secret, config, uploads, network, replicas } = version;
  return {
    ...toImage(version),
    ...toAccess(version, name),
    restart: "always",
    environment: { MODE: variable, ...(fault === "main crashes" && { EXIT: "1" }) },
    user: user?.toString(),
    secrets: [...(secret ? ["key"] : []), ...(fault === "bad secret" ? ["absent"] : [])],
    configs: config && ["settings"],
    volumes: uploads && [`uploads:${uploads}`],
    networks: network && ["default", network],
    depends_on: {
      ...(version.hasMigration && { migrate: { condition: "service_completed_successfully" } }),
    },
    deploy: { replicas },
    ...(fault === "unknown key" && { imgae: "shop" }),
  };
}

function toImage(version: Version) {
  const isBuilt = version.isBuilt && version.fault !== "no image";
  return isBuilt ? { build: "." } : { image: imageOf(version) };
}

function toApi(version: Version) {
  return {
    image: `registry.test/api:${version.api}`,
    ...toAccess(version, "api"),
    restart: "always",
    secrets: version.secret && ["key"],
    environment: { ...(version.fault === "api crashes" && { EXIT: "1" }) },
  };
}

function toMigration(version: Version) {
  return {
    image: version.migrationImage ?? imageOf(version),
    command: "migrate",
    environment: { EXIT: version.fault === "migration fails" ? "1" : "0" },
    depends_on: version.database && ["db"],
  };
}

function toDatabase({ database, isDatabasePublished }: Version) {
  return {
    image: `postgres:${database}`,
    restart: "always",
    environment: { PGDATA: "/data" },
    volumes: ["data:/data"],
    // A database that stays keeps its container, so that must not depend on the published port.
    expose: ["5432"],
    ports: isDatabasePublished ? ["5432:5432"] : undefined,
  };
}

/** The routes and published ports of a service. */
function toAccess(version: Version, service: string) {
  const { name, fault, path, allow, users, portNumber, isPortLocal } = version;
  const route = { host: "shop.test", port: 80 };
  const restrictions = {
    allow: allow && (allow === "private" ? ["private"] : networks[allow]),
    basic_auth: users && listUsers(users).map((line) => line.split("$").join("$$")),
  };
  const routes = [];
  const certificate = version.certificate && "pem";
  if (service === name && path) routes.push({ ...route, path, certificate, ...restrictions });
  if (service === findOwner(version, "apiRoute")) routes.push({ ...route, path: "/api" });
  const ports = [];
  if (service === findOwner(version, "port"))
    ports.push(`${isPortLocal ? "127.0.0.1:" : ""}${portNumber}:80`);
  if (fault === "port twice") ports.push("9000:80", "9000:81");
  return { ports, ...(routes.length > 0 && { "x-ingress": routes }) };
}
