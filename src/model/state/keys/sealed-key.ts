// The text of a data key that is sealed to the cluster key: `BASE64[:GENERATION[:ID]]`. Releases
// before 0.4 know only the first part, which alone means generation 0.

/** A sealed message begins with a random public key, so this much of it is unique. */
const idLength = 22;

type SealedKey = {
  readonly base64: string;
  readonly generation: number;
  /** Identifies the data key, and survives resealing. */
  readonly id: string;
  /** An earlier cluster key could open it too. */
  readonly wasResealed: boolean;
};

export function parseSealedKey(text: string): SealedKey {
  const [base64 = "", generation = "0", id] = text.split(":");
  return {
    base64,
    generation: Number(generation),
    id: id ?? base64.slice(0, idLength),
    wasResealed: id !== undefined,
  };
}

export function formatSealedKey(base64: string, generation: number): string {
  return generation === 0 ? base64 : `${base64}:${generation}`;
}

export function formatResealedKey(base64: string, generation: number, id: string): string {
  return `${base64}:${generation}:${id}`;
}

export function dataKeyId(text: string): string {
  return parseSealedKey(text).id;
}
