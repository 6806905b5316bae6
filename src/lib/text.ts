import { CodedError } from "./errors.ts";

type DecodeOptions = {
  /** Keeps a byte order mark, for content that is passed on or digested as it is. */
  readonly isVerbatim?: boolean;
  /** Makes the caller's own error of the message. */
  readonly toError?: (message: string) => Error;
};

/**
 * Decodes a user's file as UTF-8, and drops its byte order mark. No other encoding is guessed.
 * @param name the subject of the error message, such as the file's path
 * @throws CodedError `usage` if the bytes are not UTF-8
 */
export function decodeText(
  bytes: Uint8Array,
  name: string,
  { isVerbatim = false, toError }: DecodeOptions = {},
): string {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: isVerbatim }).decode(bytes);
  } catch {
    const message = `${name} is not UTF-8 text. Save it as UTF-8.`;
    throw toError?.(message) ?? new CodedError("usage", message);
  }
}
