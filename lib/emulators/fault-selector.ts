/**
 * The interface through which `ringlet try` controls a server's fault injection. The server draws
 * faults at the configured rates. A selector records each request, and vetoes the faults that the
 * current run does not test.
 */
import type { Exchange } from './dynamo/exchange.ts';
import type { FaultName } from './fault-options.ts';
import type { Sender } from './sender.ts';

export interface FaultSelector {
  /** `faults` lists the only faults that may be injected. */
  readonly options: { readonly faults: readonly FaultName[] };
  /** True while a test has set its own faults. The server then ignores the selector. */
  readonly isPaused: boolean;
  /**
   * Returns the table namespace, which is a separate set of tables, for the address that a client
   * was configured with.
   */
  readonly spaceOf: (address: string) => string;
  /** Records a request, and returns the object that selects its faults. */
  begin(operation: string, about: string, sender: Sender | null, timeMs: number): RequestSelection;
  /** Returns true if test code sent the request, rather than the application under test. */
  isByTest(sender: Sender | null): boolean;
  /** Records that a table was created from a definition that AWS would reject for these reasons. */
  onInvalidTable(table: string, problems: readonly string[], sender: Sender | null): void;
}

/** Selects and records the faults of one request. */
export interface RequestSelection {
  /** Returns true if this fault may be injected into the request. */
  mayInject(fault: FaultName): boolean;
  /**
   * Records that the request gets this fault. Returns false in the baseline run, which records
   * possible faults without injecting them.
   */
  inject(fault: FaultName): boolean;
  /** Returns true if a stale read may miss the writes of this sender. */
  mayMiss(writer: Sender | null): boolean;
  /** Records the result of a DynamoDB request. */
  end(exchange: Exchange): void;
}
