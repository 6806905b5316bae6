// Matches URLs against the hosts from which an admin allows a source to download charts.

import { dockerHubApi } from "../../../model/spec/images/registry-login.ts";

/** `[http://][*.]HOST[:PORT]`. Without a port, it means the default port of the scheme. */
function parseChartHost(text: string) {
  const [, scheme = "https://", wildcard, host] =
    /^(https?:\/\/)?(\*\.)?((?:[\w.-]+|\[[\da-f:]+\])(?::\d+)?)$/i.exec(text) ?? [];
  const url = host === undefined ? null : URL.parse(`${scheme}${host}`);
  return url === null ? undefined : { url, isWildcard: wildcard !== undefined };
}

export function findChartHostProblems(hosts: readonly string[] = []): readonly string[] {
  return hosts
    .filter((host) => parseChartHost(host) === undefined)
    .map(
      (host) =>
        `--chart-host: "${host.replace(/[^/]*@/, "")}" is not a host alone. Write HOST[:PORT], *.DOMAIN, or http://HOST[:PORT] for a server without TLS.`,
    );
}

function isChartHost(hosts: readonly string[], { protocol, hostname, port }: URL): boolean {
  return hosts
    .flatMap((host) => parseChartHost(host) ?? [])
    .filter(({ url }) => url.protocol === protocol && url.port === port)
    .some(({ url, isWildcard }) =>
      isWildcard ? hostname.endsWith(`.${url.hostname}`) : hostname === url.hostname,
    );
}

/** @throws unless the URL is allowed. The message is a sentence fragment. */
export function checkChartHost(hosts: readonly string[], url: URL): void {
  if (isChartHost(hosts, url)) return;
  if (!/^https?:$/.test(url.protocol))
    throw new Error(`the server refers to a ${url.protocol} URL. Use an HTTP or OCI repository.`);
  const host = url.protocol === "https:" ? url.host : url.origin;
  throw new Error(
    `the source may not connect to ${host}. An admin can allow it by adding --chart-host ${host} to the source.`,
  );
}

/** Replaces `oci://` by the scheme in use, which is HTTP only if the admin has written that. */
export function toHttpUrl(hosts: readonly string[], address: string): URL {
  const secure = new URL(address.replace(/^oci:/, "https:"));
  const plain = new URL(address.replace(/^oci:/, "http:"));
  // Docker Hub's API has another host than its references.
  if (secure.host === "docker.io") secure.host = dockerHubApi;
  return !isChartHost(hosts, secure) && isChartHost(hosts, plain) ? plain : secure;
}
