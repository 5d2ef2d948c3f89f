/** Records the calls of the disturbances, and finds those that fail on healthy items or never end. */
import { messageOf } from '../../../lib/core/errors.ts';
import type { Scene } from './disturbances.ts';

/** Selects the calls on healthy items, or all calls. */
type Selection = 'healthy' | 'all';

interface PendingCall {
  readonly disturbance: string;
  readonly isHealthy: boolean;
  readonly ended: Promise<void>;
}

export class DisturbingCalls {
  private readonly pending = new Set<PendingCall>();
  private failure: string | null = null;

  get pendingCount(): number {
    return this.pending.size;
  }

  recordersOf(disturbance: string): Pick<Scene, 'mustSucceed' | 'mustEnd'> {
    return {
      mustSucceed: (call) => this.add(disturbance, true, call),
      mustEnd: (call) => this.add(disturbance, false, call),
    };
  }

  /** Resolves when the selected calls have ended, including those that start in the meantime. */
  async ended(selection: Selection): Promise<void> {
    for (let calls = this.select(selection); calls.length > 0; calls = this.select(selection))
      await Promise.all(calls.map(({ ended }) => ended));
  }

  /** Describes the first failure on healthy items, or else a selected call that has not ended. */
  problem(selection: Selection): string | null {
    const [stuck] = this.select(selection);
    return this.failure ?? (stuck ? `a call of "${stuck.disturbance}" never ended` : null);
  }

  private select(selection: Selection): PendingCall[] {
    return [...this.pending].filter(({ isHealthy }) => isHealthy || selection === 'all');
  }

  private add(disturbance: string, isHealthy: boolean, call: Promise<unknown>): void {
    const onFailed = (error: unknown): void => {
      if (isHealthy)
        this.failure ??= `a call of "${disturbance}" failed on healthy items: ${messageOf(error)}`;
    };
    const ended: Promise<void> = call.catch(onFailed).then(() => void this.pending.delete(own));
    const own: PendingCall = { disturbance, isHealthy, ended };
    this.pending.add(own);
  }
}
