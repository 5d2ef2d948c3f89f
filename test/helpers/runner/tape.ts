/**
 * Runs tests that were written for the tape test runner, such as the abstract-level suite. It
 * implements only the assertions that this suite uses. A test finishes when its promise settles or,
 * if it returns no promise, when it calls `end()` or has made all planned assertions.
 */
import assert from 'node:assert/strict';

type Body = (t: TapeTest) => unknown;

export class Tape {
  private readonly bodies: [title: string, body: Body][] = [];

  readonly test = (title: string, body: Body): void => {
    this.bodies.push([title, body]);
  };

  /** Runs the tests sequentially, because some depend on state from earlier ones. */
  async run(): Promise<{ count: number; failures: string[] }> {
    const tests: TapeTest[] = [];
    for (const [title, body] of this.bodies) {
      const test = new TapeTest(title);
      tests.push(test);
      await test.run(body);
    }
    // Failures are collected last, because a test may still make assertions after it has finished.
    return { count: tests.length, failures: tests.flatMap((test) => test.failures()) };
  }
}

/**
 * The `t` argument of a tape test. A failed assertion is recorded rather than thrown, because the
 * test might catch it.
 */
class TapeTest {
  private readonly title: string;
  private readonly problems: string[] = [];
  private readonly over = Promise.withResolvers<void>();
  private planned: number | null = null;
  private count = 0;

  constructor(title: string) {
    this.title = title;
  }

  async run(body: Body): Promise<void> {
    try {
      const result = body(this);
      await (result instanceof Promise ? result : this.over.promise);
    } catch (error) {
      this.note(error);
    }
  }

  failures(): string[] {
    const { planned, count } = this;
    const isKept = planned === null || planned === count;
    return isKept
      ? this.problems
      : [...this.problems, `${this.title}: ${count} of ${planned} made`];
  }

  plan(count: number): void {
    this.planned = count;
  }

  end(): void {
    this.over.resolve();
  }

  pass(): void {
    this.check(() => {});
  }

  fail(reason?: unknown): void {
    this.check(() => assert.fail(String(reason)));
  }

  ok(value: unknown, message?: string): void {
    this.check(() => assert.ok(value, message));
  }

  is(actual: unknown, expected: unknown, message?: string): void {
    this.check(() => assert.equal(actual, expected, message));
  }

  isNot(actual: unknown, expected: unknown, message?: string): void {
    this.check(() => assert.notEqual(actual, expected, message));
  }

  same(actual: unknown, expected: unknown, message?: string): void {
    this.check(() => assert.deepEqual(actual, expected, message));
  }

  throws(run: () => unknown, isExpected: (error: unknown) => boolean): void {
    this.check(() => assert.throws(run, isExpected));
  }

  doesNotThrow(run: () => unknown): void {
    this.check(() => assert.doesNotThrow(run));
  }

  private check(assertion: () => void): void {
    this.count++;
    try {
      assertion();
    } catch (error) {
      this.note(error);
    }
    if (this.count === this.planned) this.end();
  }

  private note(error: unknown): void {
    this.problems.push(`${this.title}: ${error instanceof Error ? error.stack : String(error)}`);
  }
}
