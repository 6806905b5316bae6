// Decides which origins may read a route's responses, and writes the CORS headers.

import type { Cors } from "../../model/spec/network/ingress-spec.ts";
import { createFieldReader, createFieldWriter } from "./field-lines.ts";

const readOrigin = createFieldReader("origin");
const readRequestedMethod = createFieldReader("access-control-request-method");
const readVary = createFieldReader("vary");

export class CorsPolicy {
  /** Absent if every origin is allowed. */
  readonly #origins: RegExp | undefined;
  readonly #setFixedFields: (lines: string) => string;

  constructor({ origins, methods, headers, exposedHeaders, allowsCredentials, maxAgeMs }: Cors) {
    const patterns = origins?.map((origin) =>
      origin.split("*").map(RegExp.escape).join("[a-z\\d-]+"),
    );
    this.#origins = patterns && new RegExp(`^(?:${patterns.join("|")})$`, "i");
    const fields = [
      // Removes the replica's own. The value depends on the request.
      { name: "Access-Control-Allow-Origin", value: "" },
      { name: "Access-Control-Allow-Methods", value: methods },
      { name: "Access-Control-Allow-Headers", value: headers },
      { name: "Access-Control-Max-Age", value: `${Math.floor(maxAgeMs / 1_000)}` },
    ];
    if (allowsCredentials) fields.push({ name: "Access-Control-Allow-Credentials", value: "true" });
    if (exposedHeaders)
      fields.push({ name: "Access-Control-Expose-Headers", value: exposedHeaders });
    this.#setFixedFields = createFieldWriter(fields);
  }

  /** Any other OPTIONS request is the replica's, as WebDAV needs. */
  answersPreflight(startLine: string, requestLines: string): boolean {
    if (!startLine.startsWith("OPTIONS ") || !readRequestedMethod(requestLines)) return false;
    return this.#findAllowedOrigin(requestLines) !== undefined;
  }

  responseLines(lines: string, requestLines: string): string {
    // A response without CORS headers varies too, or a cache would serve it to allowed origins.
    const varied = this.#origins === undefined ? lines : withVaryOrigin(lines);
    const origin = this.#findAllowedOrigin(requestLines);
    if (origin === undefined) return varied;
    return `${this.#setFixedFields(varied)}Access-Control-Allow-Origin: ${origin}\r\n`;
  }

  /** Only a listed origin is reflected. With `*`, browsers hide responses that needed credentials. */
  #findAllowedOrigin(requestLines: string): string | undefined {
    if (this.#origins === undefined) return "*";
    const origin = readOrigin(requestLines);
    return origin && this.#origins.test(origin) ? origin : undefined;
  }
}

function withVaryOrigin(lines: string): string {
  const isListed = /(?:^|,)\s*(?:origin|\*)\s*(?:,|$)/i.test(readVary(lines) ?? "");
  return isListed ? lines : `${lines}Vary: Origin\r\n`;
}
