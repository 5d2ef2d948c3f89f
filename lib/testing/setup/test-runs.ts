/**
 * Tracks the running tests of a process, and resets the test server after them. Tests may run
 * concurrently, and in `node:test` they may have subtests.
 *
 * Invariant: data is never deleted while a test is running.
 */

export class TestRuns {
  /** True if data is kept between tests, as `server.keepItems()` requests. */
  keepsItems = false;
  /**
   * True once the runner has been patched to install the hooks for later test files in the same
   * process.
   */
  knowsLaterFiles = false;
  /** The tests that are running, each represented by the id or object that its runner uses. */
  private readonly running = new Set<unknown>();
  private readonly heal: () => Promise<void>;
  private readonly reset: () => Promise<void>;
  /** Settles when the server is ready for another test. */
  private ready: Promise<void> = Promise.resolve();

  constructor({ heal, reset }: { heal: () => Promise<void>; reset: () => Promise<void> }) {
    this.heal = heal;
    this.reset = reset;
  }

  async begin(test: unknown): Promise<void> {
    this.running.add(test);
    await this.ready;
  }

  /**
   * Records the end of a test, and resets the server if no other test is running. A second call for
   * the same test does nothing.
   */
  async end(test: unknown): Promise<void> {
    if (!this.running.delete(test) || this.running.size > 0) return;
    await this.restore(this.keepsItems ? this.heal : this.reset);
  }

  /**
   * Deletes kept data and turns `keepsItems` off at the end of a test file, because the next file
   * may share the process.
   */
  async endFile(): Promise<void> {
    if (!this.keepsItems) return;
    this.keepsItems = false;
    await this.restore(this.reset);
  }

  /**
   * Resets the test server, and makes the next test wait for that. If the reset fails, the test
   * that just ended fails instead of the next one.
   */
  private async restore(restore: () => Promise<void>): Promise<void> {
    const restored = restore();
    this.ready = restored.catch(() => {});
    await restored;
  }
}
