/**
 * The arrivals and completions of some types of operations, as a view of an account. All times are slots.
 *
 * Each type's shortest latency is subtracted from its completions, so a constant latency is no backlog.
 */
import type { Account, Ledger } from '../run/account.ts';

export class Flow {
  readonly account: Account;
  private readonly ledgers: readonly Ledger[];
  /** The fraction of the account's operations that belong to these types. */
  private readonly share: number;

  constructor(account: Account, ledgers: readonly Ledger[]) {
    const totalOf = (some: readonly Ledger[]): number =>
      sumOf(some, ({ due, shed }) => due.between() + shed.between());
    this.account = account;
    this.ledgers = ledgers;
    this.share = totalOf(ledgers) / totalOf([...account.ledgers.values()]);
  }

  /** Returns the number of operations that would have been due without random bursts. */
  scheduled(from: number, to: number): number {
    return this.share * this.account.scheduled(from, to);
  }

  due(from: number, to: number): number {
    return sumOf(this.ledgers, ({ due }) => due.between(from, to)) + this.shed(from, to);
  }

  shed(from: number, to: number): number {
    return sumOf(this.ledgers, ({ shed }) => shed.between(from, to));
  }

  completed(from: number, to: number): number {
    return sumOf(this.ledgers, (ledger) => {
      const delay = this.delayOf(ledger);
      return ledger.succeeded.between(from + delay, to + delay);
    });
  }

  /** Returns the longest time for which an operation that was due between two slots has waited. */
  longestWait(from: number, to: number): number {
    const waits = this.ledgers.map((one) => one.due.longestWait(from, to) - this.delayOf(one));
    return Math.max(0, ...waits);
  }

  private delayOf({ shortestMs }: Ledger): number {
    return Number.isFinite(shortestMs) ? Math.floor(shortestMs / this.account.slotMs) : 0;
  }
}

function sumOf(ledgers: readonly Ledger[], countOf: (ledger: Ledger) => number): number {
  return ledgers.reduce((sum, ledger) => sum + countOf(ledger), 0);
}
