// The hosts, cores and certificate that all proxies share in the `proxy` benchmark.

import { execFileSync } from "node:child_process";
import { join } from "node:path";

export type Ports = { readonly port: number; readonly securePort: number };

/** A proxy that listens on loopback and routes the host to the backends. */
export type Contender = AsyncDisposable & Ports & { readonly name: string; readonly pid: number };

export type ProxyTestbed = {
  readonly directory: string;
  readonly backendPorts: readonly number[];
  /** The host's key and certificate. */
  readonly pemPath: string;
  readonly signal: AbortSignal;
};

/** Proxies run on one core. The load generator and the backends share the other. */
export const proxyCore = 0;
export const loadCore = 1;

/** The host name that requests use. */
export const host = "app.localhost";
export const replicas = 5;
const services = 1_000;

export function listServices({ backendPorts: ports }: ProxyTestbed) {
  return Array.from({ length: services }, (_, number) => ({
    host: number === services / 2 ? host : `s${number}.localhost`,
    ports,
  }));
}

export function makeCertificate(directory: string): string {
  const path = join(directory, "host.pem");
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", path];
  const name = ["-subj", `/CN=${host}`, "-addext", `subjectAltName=DNS:${host}`];
  execFileSync("openssl", ["req", "-x509", ...key, ...name, "-out", path], { stdio: "pipe" });
  return path;
}
