/**
 * The bytes that a server holds for its clients: their requests, the replies, and what is read for
 * them.
 *
 * Invariants:
 * 1. What is being read counts before it is there, with the most that it may have. If nobody knows that, it
 *    counts with the size of the largest values that were read lately. Without room for it the read waits.
 * 2. One read may always go on, so that nobody waits for ever.
 */

interface Waiting {
  readonly count: number;
  readonly valueBytes: number | undefined;
  readonly begin: (bytes: number) => void;
}

/** How fast a large value is forgotten: after this many small ones a third of its size is left. */
const REMEMBERED_COUNT = 32;

const BYTES_MAX = 256 * 1024 * 1024;

export class MemoryBudget {
  readonly bytesMax: number;
  private held = 0;
  private reading = 0;
  /** Bytes that the next value may have. */
  private expected: number;
  private readonly waiting: Waiting[] = [];

  /** @param valueBytesMax The most that a value can have whose size nobody knows. */
  constructor(bytesMax = BYTES_MAX, valueBytesMax = 0) {
    this.bytesMax = bytesMax;
    this.expected = valueBytesMax;
  }

  /** More is held than there is room for: see {@link change}. */
  get isExceeded(): boolean {
    return this.held > this.bytesMax;
  }

  /** Counts bytes if there is room for them. {@link change} gives them back. */
  hold(bytes: number): boolean {
    if (this.held + bytes > this.bytesMax) return false;
    this.held += bytes;
    return true;
  }

  /** Counts what connections hold, more or less than before. @returns false if that is too much */
  change(bytes: number): boolean {
    this.held += bytes;
    if (bytes <= 0) this.resumeWaiting();
    return bytes <= 0 || this.held <= this.bytesMax;
  }

  /**
   * Takes room for values that are to be read, or waits for it. {@link release} must follow, and before
   * it {@link observeSize} for each value.
   *
   * @param valueBytes The size of each value, if that is known.
   * @returns the bytes that were taken
   */
  reserve(count: number, valueBytes?: number): number | Promise<number> {
    const bytes = this.waiting.length === 0 ? this.take(count, valueBytes) : null;
    if (bytes !== null) return bytes;
    return new Promise((begin) => this.waiting.push({ count, valueBytes, begin }));
  }

  /** @param bytes As {@link reserve} has returned them. */
  release(bytes: number): void {
    this.reading -= bytes;
    this.resumeWaiting();
  }

  /** Tells whether this many values may be too large to be read at once. */
  mayExceed(count: number): boolean {
    return count * this.expected > this.bytesMax;
  }

  /** Learns the size of a value that was read. */
  observeSize(bytes: number): void {
    this.expected = Math.max(bytes, this.expected * (1 - 1 / REMEMBERED_COUNT));
  }

  /** @returns the bytes; `null` if there is no room for them */
  private take(count: number, valueBytes = this.expected): number | null {
    const bytes = Math.min(Math.ceil(count * valueBytes), this.bytesMax);
    const hasRoom = this.reading === 0 || this.held + this.reading + bytes <= this.bytesMax;
    if (!hasRoom) return null;
    this.reading += bytes;
    return bytes;
  }

  private resumeWaiting(): void {
    while (this.waiting.length > 0) {
      const { count, valueBytes, begin } = this.waiting[0]!;
      const bytes = this.take(count, valueBytes);
      if (bytes === null) return;
      this.waiting.shift();
      begin(bytes);
    }
  }
}
