/**
 * A reference model of a bucket with siblings, against which real results are compared. Each write
 * has a dot, a context is the set of dots that a reader has seen, and a write replaces exactly the
 * versions in its context. Responses arrive in a later event loop iteration, so that clients
 * interleave.
 */

interface Version<T> {
  readonly dot: number;
  readonly value: T;
}

interface SiblingStoreOptions<T> {
  readonly resolve: (siblings: readonly T[]) => T;
  /**
   * Injects faults. It is called before each request with the request's number, starting at 0. If
   * it returns an error, the request fails, and `isApplied` says whether a write takes effect
   * anyway.
   */
  readonly fail?: (request: number) => { error: Error; isApplied: boolean } | null;
}

export class SiblingStore<T> {
  readonly versions = new Map<string, Version<T>[]>();
  siblingCountMax = 0;
  private readonly options: SiblingStoreOptions<T>;
  private requestCount = 0;
  private nextDot = 1;

  constructor(options: SiblingStoreOptions<T>) {
    this.options = options;
  }

  async get(key: string) {
    await this.answer(() => {});
    const versions = this.versions.get(key) ?? [];
    const siblings = versions.map(({ value }) => value);
    const context = JSON.stringify(versions.map(({ dot }) => dot));
    const value = siblings.length <= 1 ? siblings[0] : this.options.resolve(siblings);
    return { siblings, context, value };
  }

  async put(key: string, value: T, options: { readonly context?: string | undefined } = {}) {
    let context: string | undefined;
    await this.answer(() => {
      const seen: number[] = options.context === undefined ? [] : JSON.parse(options.context);
      const kept = (this.versions.get(key) ?? []).filter(({ dot }) => !seen.includes(dot));
      const dot = this.nextDot++;
      this.versions.set(key, [...kept, { dot, value }]);
      this.siblingCountMax = Math.max(this.siblingCountMax, kept.length + 1);
      context = kept.length === 0 ? JSON.stringify([dot]) : undefined;
    });
    return { context };
  }

  /** Lists up to `limit` entries in key order, starting at `gte`. */
  async *entries({ gte, limit }: { readonly gte: string; readonly limit: number }) {
    const keys = [...this.versions.keys()].filter((key) => key >= gte).sort();
    for (const key of keys.slice(0, limit)) yield [key, await this.get(key)] as const;
  }

  /** Replaces all siblings of a key with one value. */
  async set(key: string, value: T) {
    let context: string | undefined;
    await this.answer(() => {
      const dot = this.nextDot++;
      this.versions.set(key, [{ dot, value }]);
      context = JSON.stringify([dot]);
    });
    return { context };
  }

  /** Lists the first `limit` keys that have the prefix. */
  async *keys({ prefix, limit }: { readonly prefix: string; readonly limit: number }) {
    const keys = [...this.versions.keys()].filter((key) => key.startsWith(prefix)).sort();
    yield* keys.slice(0, limit);
  }

  async delete(key: string) {
    await this.answer(() => this.versions.delete(key));
  }

  private async answer(apply: () => void): Promise<void> {
    const failure = this.options.fail?.(this.requestCount++) ?? null;
    await new Promise(setImmediate);
    if (failure === null || failure.isApplied) apply();
    if (failure !== null) throw failure.error;
  }
}
