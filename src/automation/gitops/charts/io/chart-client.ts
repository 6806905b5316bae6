// Makes the HTTP requests of a chart download. Every URL is checked against the allowed hosts.
//
// Helm's own client cannot be held to them: it follows any redirect, index entry and token realm,
// bypasses a filtering proxy for loopback addresses, and reads responses of any size.

import type { z } from "zod";
import {
  maxRedirects,
  RegistryClient,
  type RegistryClientOptions,
  RegistryRequestError,
  registryAt,
} from "../../../../features/images/io/registry-client.ts";
import { type Abortable, codeOf } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { RenderError } from "../../render/rendered.ts";
import { checkChartHost } from "../chart-hosts.ts";

export type ChartAccess = {
  readonly hosts: readonly string[];
  readonly openLogins: RegistryClientOptions["openLogins"];
};

/** Error messages are sentence fragments. They quote no response and no query, which may be signed. */
export class ChartClient {
  readonly hosts: readonly string[];
  readonly #client: RegistryClient;

  constructor({ hosts, openLogins }: ChartAccess, { signal }: Abortable) {
    this.hosts = hosts;
    const checkUrl = (url: URL) => checkChartHost(hosts, url);
    this.#client = new RegistryClient({ checkUrl, openLogins, signal });
  }

  async read(url: URL, maxBytes: number): Promise<Buffer> {
    return await this.#client.read(url, maxBytes).catch(throwChartError);
  }

  async readJson<T>(url: URL, schema: z.ZodType<T>, accept: string): Promise<T> {
    return await this.#client.readJson(url, schema, accept).catch(throwChartError);
  }
}

function throwChartError(error: unknown): never {
  if (!(error instanceof RegistryRequestError)) throw error;
  const message = describeProblem(error);
  if (error.problem.kind === "too_large") throw new RenderError("too_large", message);
  throw new Error(message, { cause: error.cause });
}

function describeProblem({ url, problem, cause }: RegistryRequestError): string {
  const place = `${url.origin}${url.pathname}`;
  switch (problem.kind) {
    case "missing":
      return `${place} does not exist. Check the chart's repository, name and version.`;
    case "denied":
      return `${url.host} denies access. Check the chart's name, or store a login: skein registry login ${registryAt(url)}`;
    case "status":
      return `${url.host} responded with status ${problem.status}. The source retries.`;
    case "too_large":
      return `${place} exceeds the limit of ${formatBytes(problem.maxBytes)}. Commit the chart's archive in charts/ instead.`;
    case "redirects":
      return `${url.host} redirects more than ${maxRedirects} times. Check the repository's URL.`;
    case "malformed":
      return `${url.host} does not respond like an OCI registry. Check the repository's URL.`;
    case "connection": {
      const code = codeOf(cause) ?? "an unknown error";
      const remedy = /CERT|SIGNATURE/.test(code)
        ? "For a private CA, add --outbound-ca-file to the node settings."
        : "Check that the leader can reach it.";
      return `the request to ${url.host} failed with ${code}. ${remedy}`;
    }
  }
}
