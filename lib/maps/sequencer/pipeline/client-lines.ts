/**
 * Limits the transactions of one client that contend for the same key or range, from the request of their reservation
 * until the end of their commit. The others wait in a line in front of that, without a deadline.
 *
 * A transaction that waits has no place in its client's window, so a whole burst can arrive at a hot key. Without the
 * line, the last ones would run out of patience and conflict, and the other clients would wait behind all of them.
 *
 * Invariant: the retries of a line enter before its first attempts, and each kind in the order of arrival.
 */
import { type Steps, wait } from '../../../core/base/steps.ts';

/** This many commits fit in one batch, and in half of the default window for writes. */
const ENTERED_COUNT_MAX = 128;

export interface Contender {
  /** True for a first attempt. */
  readonly isOptional: boolean;
  readonly isReleased: boolean;
  /** Ends its wait. */
  cancel: (() => void) | null;
  /** Lets the next one enter. */
  leave: (() => void) | null;
}

interface Line<Member> {
  enteredCount: number;
  /** They may still have contenders that have been released. */
  readonly retries: Member[];
  readonly firstAttempts: Member[];
  isResuming: boolean;
}

export class ClientLines<Member extends Contender> {
  private readonly lines = new Map<string, Map<object, Line<Member>>>();

  /** Returns the wait of a transaction, or `null` if it has entered at once. It has not entered if it is then released. */
  enter(name: string, client: object, contender: Member): Steps<void> | null {
    if (!this.lines.has(name)) this.lines.set(name, new Map());
    const byClient = this.lines.get(name)!;
    if (!byClient.has(client))
      byClient.set(client, { enteredCount: 0, retries: [], firstAttempts: [], isResuming: false });
    const line = byClient.get(client)!;
    const enter = (): void => {
      line.enteredCount++;
      contender.leave = () => {
        contender.leave = null;
        line.enteredCount--;
        if (line.isResuming) return;
        resume(line);
        if (line.enteredCount === 0) byClient.delete(client);
        if (byClient.size === 0) this.lines.delete(name);
      };
    };
    if (line.enteredCount < ENTERED_COUNT_MAX && !line.isResuming) {
      enter();
      return null;
    }
    return wait<void>((onDone) => {
      contender.cancel = () => {
        contender.cancel = null;
        if (!contender.isReleased) enter();
        onDone();
      };
      (contender.isOptional ? line.firstAttempts : line.retries).push(contender);
    });
  }

  /** Removes the next first attempts from the lines at some keys or ranges. The caller must release them. */
  takeFirstAttempts(names: Iterable<string>): Member[] {
    const taken: Member[] = [];
    for (const name of names)
      for (const { firstAttempts } of this.lines.get(name)?.values() ?? [])
        taken.push(...firstAttempts.splice(0, ENTERED_COUNT_MAX));
    return taken;
  }
}

/** A transaction can leave again while it is being resumed, which must not cause deep recursion. */
function resume(line: Line<Contender>): void {
  const { retries, firstAttempts } = line;
  line.isResuming = true;
  while (line.enteredCount < ENTERED_COUNT_MAX && retries.length + firstAttempts.length > 0) {
    const next = retries.shift() ?? firstAttempts.shift()!;
    if (!next.isReleased) next.cancel!();
  }
  line.isResuming = false;
}
