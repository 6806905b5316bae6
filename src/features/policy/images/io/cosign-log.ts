// Reads the log of `cosign --verbose`, which lists the requests to the registry.
//
// cosign 3 drops errors while it looks for bundles, and then reports that there is no signature.
// Only the log of the same run shows whether it has seen all that the registry holds.

const maxLineLength = 8_192;
const maxFaults = 100;
/** `<-- STATUS URL (TIME)`, or `<-- ERROR METHOD URL (TIME)`. */
const responseLine = /^[\d/]+ [\d:]+ <-- (.+?) (?:[A-Z]+ )?(https?:\/\/[^\s?]+)\S* \(/;
/** How a registry says that it has no referrers API. */
const unsupported = [400, 405, 406, 501];
/** cosign lists a damaged download among the reasons why no signature in the old format matches. */
const damagedDownload = /error verifying (?:size|sha256 checksum)|unexpected EOF|connection reset/;

export class CosignLog {
  /** cosign's own explanation of its failure. */
  error: string | undefined;
  hasRequestedBlob = false;
  /** By URL, so that a successful retry clears its entry. */
  readonly #faults = new Map<string, string>();
  #partialLine = "";

  /** Describes a request that has failed for good. */
  get fault(): string | undefined {
    return this.#faults.values().next().value;
  }

  append(chunk: string): void {
    const lines = (this.#partialLine + chunk)
      .split("\n")
      .map((line) => line.slice(0, maxLineLength));
    this.#partialLine = lines.pop() ?? "";
    for (const line of lines) this.#read(line);
  }

  #read(line: string): void {
    this.error = /^Error: (.*)/.exec(line)?.[1] ?? this.error;
    const damage = this.error === undefined ? undefined : damagedDownload.exec(line)?.[0];
    if (damage !== undefined) this.#faults.set(damage, `a signature cannot be read: ${damage}`);
    const [, result, url] = responseLine.exec(line) ?? [];
    // The first request only probes for TLS and authentication.
    if (url === undefined || url.endsWith("/v2/")) return;
    this.hasRequestedBlob ||= url.includes("/blobs/sha256:");
    const status = Number(result);
    const isAbsent =
      status === 404 || (url.includes("/referrers/") && unsupported.includes(status));
    if (status < 400 || isAbsent) this.#faults.delete(url);
    else if (this.#faults.size < maxFaults)
      this.#faults.set(url, `the request for ${url} failed with ${result}`);
  }
}
