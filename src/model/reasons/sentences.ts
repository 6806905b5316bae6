/** Splits a message into sentences, without their full stops. */
export function splitSentences(message: string): readonly string[] {
  return message
    .replace(/[\s\p{Cc}]+/gu, " ")
    .trim()
    .split(/(?<=\S)\.(?: (?=[A-Z])|$)/)
    .filter((each) => each !== "");
}
