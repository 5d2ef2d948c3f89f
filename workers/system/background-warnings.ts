/** Emits the process warning `RINGLET_BACKGROUND_FAILING`, at most once a minute per activity. */

import { runDetached } from '../../lib/core/base/async-context.ts';
import type { HostTime } from '../../lib/core/base/time.ts';
import { messageOf } from '../../lib/core/errors.ts';

const REPEAT_MS = 60_000;

export function backgroundWarnings(nowMsOf: () => number): NonNullable<HostTime['onKeepsFailing']> {
  const warnedMs = new Map<string, number>();
  return (activity, durationMs, cause) => {
    const nowMs = nowMsOf();
    for (const [name, timeMs] of warnedMs) if (nowMs - timeMs >= REPEAT_MS) warnedMs.delete(name);
    if (warnedMs.has(activity)) return;
    warnedMs.set(activity, nowMs);
    const text = `${activity} has been failing for ${Math.round(durationMs / 1000)} s, and is still being retried. ${messageOf(cause)}`;
    const fields = { name: 'Warning', code: 'RINGLET_BACKGROUND_FAILING' };
    runDetached(() => process.emitWarning(Object.assign(new Error(text, { cause }), fields)));
  };
}
