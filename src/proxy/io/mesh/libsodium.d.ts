/** The part that is used. Addresses are places in `HEAPU8`; a length of 64 bits is two numbers. */
declare module "libsodium" {
  type Bytes = [at: number, length: number, high: 0];
  type Keyed = [nonce: number, key: number];

  export type Sodium = {
    readonly HEAPU8: Uint8Array;
    _malloc(length: number): number;
    _sodium_init(): number;
    _crypto_aead_chacha20poly1305_ietf_encrypt(
      ...args: [to: number, toLength: 0, ...text: Bytes, ...added: Bytes, unused: 0, ...Keyed]
    ): number;
    _crypto_aead_chacha20poly1305_ietf_decrypt(
      ...args: [to: number, toLength: 0, unused: 0, ...sealed: Bytes, ...added: Bytes, ...Keyed]
    ): number;
  };

  export default function load(options: { getRandomValue(): number }): Promise<Sodium>;
}
