/** Loads `node:crypto` on first use, because most worker threads do not need its memory. */
export function loadCrypto(): typeof import('node:crypto') {
  return process.getBuiltinModule('node:crypto');
}

export function sha256(text: string): Buffer {
  return loadCrypto().hash('sha256', text, 'buffer');
}
