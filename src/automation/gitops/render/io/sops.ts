// Decrypts the SOPS files of a checkout into memory.

import { dirname, join } from "node:path";
import { unescape as unescapeUrl } from "node:querystring";
import { parseAllDocuments, visit } from "yaml";
import { readValidDocuments } from "../../../../features/kubernetes/client/documents.ts";
import { refuseMergedObjects } from "../../../../features/kubernetes/client/repeated-keys.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { decodeFile } from "../decode-file.ts";
import { maxEncryptedFiles } from "../limits.ts";
import { redactValues } from "../redact.ts";
import { RenderError, type RenderSettings, renderFailure } from "../rendered.ts";
import { ageRecipients, type ClusterAgeKeys, deriveNamespaceKey, toRecipient } from "./age-key.ts";
import type { Checkout } from "./checkout.ts";
import { runSandboxed } from "./sandbox.ts";

type Format = "yaml" | "json" | "dotenv" | "ini" | "binary";
type Keys = Pick<RenderSettings, "path" | "namespace" | "allowedNamespaces" | "ageKeys"> &
  ClusterAgeKeys;

/** A shorter value cannot be told from ordinary text, nor can these words. */
const minSecretLength = 4;
const keywords = ["true", "false", "null"];
/** A shorter value is recognized only as a whole word. */
const minEmbeddedLength = 8;

export class Decryptor {
  readonly #checkout: Checkout;
  readonly #keys: Keys;
  readonly #plaintexts = new Map<string, Buffer>();
  /** The paths of all files that were asked for. */
  readonly #inputs = new Set<string>();
  readonly #oldKeyFiles = new Set<string>();
  #committed: readonly string[] | undefined;
  #values: readonly string[] = [];

  constructor(checkout: Checkout, keys: Keys) {
    this.#checkout = checkout;
    this.#keys = keys;
  }

  /** The files decrypted so far, by resolved path. */
  get plaintexts(): ReadonlyMap<string, Buffer> {
    return this.#plaintexts;
  }

  /** The files read so far that only a replaced key of the cluster decrypts. */
  get oldKeyFiles(): readonly string[] {
    return [...this.#oldKeyFiles];
  }

  /** Returns a file's content, or undefined if {@link read} has yet to decrypt it. */
  peek(path: string): Buffer | undefined {
    const stored = this.#checkout.read(path);
    this.#inputs.add(this.#checkout.resolve(path));
    return detectSopsFormat(path, stored)
      ? this.#plaintexts.get(this.#checkout.resolve(path))
      : stored;
  }

  /** Returns a file's content, decrypted if it is a SOPS file. */
  async read(path: string, { signal }: Abortable): Promise<Buffer> {
    const real = this.#checkout.resolve(path);
    const stored = this.#checkout.read(path);
    this.#inputs.add(this.#checkout.resolve(path));
    const format = detectSopsFormat(path, stored);
    const known = this.#plaintexts.get(real);
    if (format === undefined || known) return known ?? stored;
    this.#checkDecryptable(path, stored);
    const text = decodeFile(path, stored);
    const plain = await runSandboxed(
      ["sops", "--decrypt", `--input-type=${format}`, `--output-type=${format}`, "/input"],
      {
        subject: path,
        files: new Map([
          ["/input", restoreLineFeeds(text)],
          ["/keys", `${listIdentities(this.#keys).join("\n")}\n`],
        ]),
        env: { SOPS_AGE_KEY_FILE: "/keys" },
        signal,
      },
    ).catch((error: unknown) => {
      if (!(error instanceof RenderError) || error.code !== "render_failed") throw error;
      // Keys are not encrypted, so manifests that were joined without `---` can be recognized.
      for (const document of readValidDocuments({ name: path, text }))
        refuseMergedObjects(document);
      // The errors of sops can quote a decrypted value, or an unkeyed hash of all values.
      throw renderFailure(
        `${path}: cannot decrypt it: it is damaged, was edited without sops, or needs further keys. Encrypt it again.`,
      );
    });
    this.#plaintexts.set(real, plain);
    const open = new Set(listValues(stored, format));
    const values = listValues(plain, format).filter((value) => !open.has(value));
    this.#values = this.#values.concat(
      values,
      values.map((value) => Buffer.from(value).toString("base64")),
    );
    return plain;
  }

  redact(text: string): string {
    return redactValues(text, this.#values);
  }

  /** Errs towards yes, for a text that can be sealed. It also finds escaped and split values. */
  mayReveal(text: string): boolean {
    if (text !== "" && this.#values.includes(text)) return true;
    return !this.#isCommitted(text) && this.redact(text) !== text;
  }

  /** Whether a text contains a decrypted value, as it is or in a common encoding. */
  reveals(text: string): boolean {
    const readings = listReadings(text);
    return this.#values.some(
      (value) =>
        value.length >= minSecretLength &&
        !keywords.includes(value) &&
        readings.some((reading) => containsValue(reading, value)) &&
        !this.#isCommitted(value),
    );
  }

  /** What the source's files also have unencrypted is no secret, like a user named after the image. */
  #isCommitted(text: string): boolean {
    this.#committed ??= this.#readCommitted();
    return this.#committed.some((content) => containsValue(content, text));
  }

  #readCommitted(): readonly string[] {
    const { path, namespace } = this.#keys;
    const checkout = this.#checkout;
    const directory = checkout.kindOf(path) === "file" ? dirname(path) : path;
    // Helm reads these by itself.
    const templates = checkout.list(directory).filter((name) => /\.(?:ya?ml|tpl)$/.test(name));
    const files = new Set([...this.#inputs, ...templates.map((name) => join(directory, name))]);
    return [namespace, ...files.values().map((file) => readIfUsable(checkout, file))];
  }

  #checkDecryptable(path: string, stored: Buffer): void {
    const { ageKey, namespace } = this.#keys;
    const recipients = ageRecipients(ageKey, namespace);
    const isEncryptedTo = (keys: Keys) =>
      listIdentities(keys).some((identity) => stored.includes(toRecipient(identity)));
    if (!isEncryptedTo(this.#keys))
      throw renderFailure(
        `${path}: it is encrypted neither for this cluster nor for namespace ${namespace}. Encrypt it to the age recipient ${recipients.namespace}, or import its key with --age-key-file.`,
      );
    if (!isEncryptedTo({ ...this.#keys, oldAgeKeys: [] })) this.#oldKeyFiles.add(path);
    if (this.#plaintexts.size >= maxEncryptedFiles)
      throw renderFailure(
        `${path}: a source may use at most ${maxEncryptedFiles} SOPS files. Merge some of them.`,
      );
  }
}

/** The text, and what it holds if a template has used `urlquery`, `toJson` or `b64enc`. */
function listReadings(text: string): readonly string[] {
  const fromUrl = unescapeUrl(text.replaceAll("+", " "));
  const fromJson = text.replaceAll(/\\(?:u[\da-f]{4}|["\\nrt])/g, (escaped) =>
    JSON.parse(`"${escaped}"`),
  );
  const fromBase64 = (text.match(/[A-Za-z\d+/]{8,}/g) ?? []).map((run) =>
    Buffer.from(run, "base64").toString(),
  );
  return [...new Set([text, fromUrl, fromJson, fromBase64.join("\0")])];
}

function containsValue(text: string, value: string): boolean {
  if (!text.includes(value)) return false;
  return (
    value.length >= minEmbeddedLength ||
    new RegExp(String.raw`(?<![a-z\d])${RegExp.escape(value)}(?![a-z\d])`, "i").test(text)
  );
}

function readIfUsable(checkout: Checkout, path: string): string {
  try {
    return checkout.read(path).toString();
  } catch (error) {
    if (error instanceof RenderError) return "";
    throw error;
  }
}

function listIdentities(keys: Keys) {
  const { ageKey, oldAgeKeys = [], namespace, allowedNamespaces = [], ageKeys = [] } = keys;
  const clusterKeys = [ageKey, ...oldAgeKeys];
  const derived = clusterKeys.flatMap((key) =>
    [namespace, ...allowedNamespaces].map((name) => deriveNamespaceKey(key, name)),
  );
  return [...clusterKeys, ...ageKeys, ...derived];
}

/** Goes by content, since names such as `db.env.enc` are common. Undefined for any other file. */
export function detectSopsFormat(path: string, content: Buffer): Format | undefined {
  if (!content.includes("ENC[AES256_GCM,")) return undefined;
  const text = content.toString();
  if (/^sops_mac=/m.test(text)) return "dotenv";
  if (/^sops:/m.test(text)) return "yaml";
  if (/^\[sops\]/m.test(text)) return "ini";
  if (!/^\s*\{/.test(text) || !/"sops":\s*\{/.test(text)) return undefined;
  const isWrapped = /^\s*\{\s*"data":\s*"[^"]*",\s*"sops":/.test(text);
  return isWrapped && !path.endsWith(".json") ? "binary" : "json";
}

/**
 * Undoes a conversion of the file to CRLF. sops writes the last line itself, and ends it with LF.
 * In a file that was not converted, a CR belongs to an unencrypted value, which the MAC covers.
 */
function restoreLineFeeds(text: string): string {
  return text.endsWith("\r\n") ? text.replaceAll("\r\n", "\n") : text;
}

function listValues(content: Buffer, format: Format): readonly string[] {
  const text = content.toString();
  if (format !== "yaml" && format !== "json") {
    const assigned = text
      .matchAll(/=(.*)/g)
      // Compose removes comments and quotes, and unescapes the rest.
      .flatMap(([, value = ""]) => new Set([value, value.replace(/\s#.*/, "")]))
      .map((value) => value.trim().replaceAll(/^["']|["']$/g, ""))
      .flatMap((value) => new Set([value, value.replaceAll("$$", "$").replaceAll("\\n", "\n")]));
    return format === "binary" ? [text.trim(), ...assigned] : [...assigned];
  }
  const values: string[] = [];
  for (const document of parseAllDocuments(text, { uniqueKeys: false })) {
    visit(document, {
      Scalar(role, { value }) {
        if (role !== "key") values.push(String(value));
      },
    });
  }
  return values;
}
