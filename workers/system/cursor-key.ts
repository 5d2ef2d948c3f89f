/**
 * The secret key with which a cluster or a table encrypts its cursors, using AES-256-GCM. An encrypted message
 * consists of a nonce, the ciphertext and a tag.
 *
 * The nonce of a repeatable message is an HMAC of its plaintext, so that equal pages have equal cursors. Other
 * nonces are random. The key is kept in private fields, so that `console.log` cannot print it.
 *
 * Recent repeatable messages are cached, because the cipher adds 50% to 70% to the CPU time of a cached page of 10 items.
 */
import type { KeyObject } from 'node:crypto';
import { binaryStringOf, bytesOfBinaryString } from '../../lib/core/base/bytes.ts';
import type { CursorCipher } from '../../lib/core/base/cursor.ts';
import { loadCrypto } from './crypto.ts';
import { randomBytes } from './random.ts';

const ALGORITHM = 'aes-256-gcm';
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const CACHED_COUNT_MAX = 1024;
const CACHED_BYTES_MAX = 256;

/** Returns a new key in its stored form, which is the hex encoding of an AES key and an HMAC key. */
export function newCursorKey(): string {
  return randomBytes(2 * KEY_BYTES).toString('hex');
}

export function isCursorKey(value: unknown): value is string {
  return typeof value === 'string' && value.length === 4 * KEY_BYTES && /^[\da-f]+$/.test(value);
}

export class CursorKey implements CursorCipher {
  #stored: string | null;
  #keys: readonly [aes: KeyObject, hmac: KeyObject] | null = null;
  /** Recent messages by their plaintexts, and the reverse. Both are binary strings. */
  readonly #messages = new Map<string, string>();
  readonly #plaintexts = new Map<string, string>();
  readonly load: CursorCipher['load'];

  /** @param read Reads the stored key again, if it is still missing. */
  constructor(stored: string | null, read?: () => Promise<string | null>) {
    this.#stored = stored;
    this.load = read && (async () => this.use(await read()));
  }

  get hasKey(): boolean {
    return this.#stored !== null;
  }

  /** Adopts the key that the store has now, if it has one. */
  use(stored: string | null): void {
    if (stored === null || stored === this.#stored) return;
    this.#stored = stored;
    this.#keys = null;
    this.#clearCache();
  }

  encrypt(plain: Uint8Array, isRepeatable: boolean): Uint8Array {
    if (!isRepeatable || plain.length > CACHED_BYTES_MAX) return this.#encrypt(plain, isRepeatable);
    const plaintext = binaryStringOf(plain);
    let message = this.#messages.get(plaintext);
    if (message === undefined) {
      if (this.#messages.size === CACHED_COUNT_MAX) this.#clearCache();
      message = binaryStringOf(this.#encrypt(plain, true));
      this.#messages.set(plaintext, message);
      this.#plaintexts.set(message, plaintext);
    }
    return bytesOfBinaryString(message);
  }

  #clearCache(): void {
    this.#messages.clear();
    this.#plaintexts.clear();
  }

  #encrypt(plain: Uint8Array, isRepeatable: boolean): Uint8Array {
    const [aes, hmac] = this.#secretKeys();
    const nonce = isRepeatable
      ? loadCrypto().createHmac('sha256', hmac).update(plain).digest().subarray(0, NONCE_BYTES)
      : loadCrypto().randomBytes(NONCE_BYTES);
    const cipher = loadCrypto().createCipheriv(ALGORITHM, aes, nonce);
    return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
  }

  decrypt(message: Uint8Array): Uint8Array | null {
    if (!this.hasKey || message.length < NONCE_BYTES + TAG_BYTES) return null;
    const cached = this.#plaintexts.get(binaryStringOf(message));
    if (cached !== undefined) return bytesOfBinaryString(cached);
    const [aes] = this.#secretKeys();
    const decipher = loadCrypto().createDecipheriv(
      ALGORITHM,
      aes,
      message.subarray(0, NONCE_BYTES),
    );
    decipher.setAuthTag(message.subarray(-TAG_BYTES));
    const plain = decipher.update(message.subarray(NONCE_BYTES, -TAG_BYTES));
    try {
      decipher.final();
      return plain;
    } catch {
      return null;
    }
  }

  #secretKeys(): readonly [aes: KeyObject, hmac: KeyObject] {
    if (this.#keys !== null) return this.#keys;
    const bytes = Buffer.from(this.#stored!, 'hex');
    const keyAt = (start: number) =>
      loadCrypto().createSecretKey(bytes.subarray(start, start + KEY_BYTES));
    this.#keys = [keyAt(0), keyAt(KEY_BYTES)];
    return this.#keys;
  }
}
