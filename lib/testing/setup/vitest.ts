/**
 * Type declarations for the parts of Vitest that `testing.ts` uses. `tsconfig.json` maps the
 * `vitest` package to this file, because only Ringlet's users install Vitest.
 */

/** The argument that Vitest passes to hooks. */
interface TestContext {
  readonly task: { readonly id: string };
}

export interface Vitest {
  beforeEach(hook: (test: TestContext) => Promise<void>): void;
  afterEach(hook: (test: TestContext) => Promise<void>): void;
  afterAll(hook: () => Promise<void>): void;
  readonly TestRunner?: Runner;
}

export interface Runner {
  readonly prototype: {
    importFile(this: unknown, file: string, source: 'collect' | 'setup'): unknown;
  };
}
