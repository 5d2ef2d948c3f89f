/**
 * Keeps a part of the page from showing the response to an earlier selection. Each part that shows what it has
 * requested sends its requests through one instance, and calls `cancel` when its selection changes.
 *
 * Invariant: only the latest request reports its result or its error, and only if it was not canceled.
 */
export class LatestRequest {
  private pending: object | null = null;

  /** True until the latest request has reported or was canceled. A change that must not run twice checks this first. */
  get isPending(): boolean {
    return this.pending !== null;
  }

  /** Replaces the pending request. Resolves to true if this one has reported. */
  async run<T>(
    response: Promise<T>,
    onResult: (result: T) => void,
    onError: (error: unknown) => void,
  ): Promise<boolean> {
    const own = {};
    this.pending = own;
    const [outcome] = await Promise.allSettled([response]);
    if (this.pending !== own) return false;
    this.pending = null;
    if (outcome.status === 'fulfilled') onResult(outcome.value);
    else onError(outcome.reason);
    return true;
  }

  /** Replaces the pending request with a delay, after which `send` makes the next one. */
  delay(delayMs: number, send: () => void): void {
    void this.run(new Promise((resolve) => setTimeout(resolve, delayMs)), send, send);
  }

  cancel(): void {
    this.pending = null;
  }
}
