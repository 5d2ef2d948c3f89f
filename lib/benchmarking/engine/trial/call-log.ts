/** Records the calls that a workload module makes, each with its operation, its line and its outcome. */
import { inspect, types } from 'node:util';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { preciseWallMsOf } from '../../../core/base/time.ts';
import { isRingletError, messageOf } from '../../../core/errors.ts';
import { Bucket } from '../../../index.ts';
import type { CallObserver, Calls } from '../module/calls.ts';
import type { WorkloadSource } from '../module/source.ts';

export interface ModuleCall {
  /** The execution of an operation that made the call, such as `deposit #12`, or `null` for background work. */
  readonly operation: string | null;
  /** The file and the line, as in `app.mts:14`. */
  readonly position: string;
  readonly method: string;
  readonly target: {
    readonly kind: 'map' | 'bucket';
    readonly name: string;
    readonly key: unknown;
  };
  /** The collection and the first argument, as in `accounts 'ann'`. */
  readonly subject: string;
  /** The call as it was made, as in `accounts.set('ann', 5)`. */
  readonly text: string;
  /** The Unix times of the start and the end. The end is infinite while the call is in flight. */
  readonly startMs: number;
  endMs: number;
  /** The ranks of the start and the end among all starts and ends, which order those of one instant. */
  readonly startRank: number;
  endRank: number;
  result: string;
  /** How often the call has run a function among its arguments. */
  callbackCount: number;
  error: { readonly code: string; readonly isUnknown: boolean } | null;
}

const TEXT_LENGTH_MAX = 36;

/** The frames between the observer and the code that has made a call. */
const OWN_FRAME_COUNT = 2;

export class CallLog {
  readonly calls: ModuleCall[] = [];
  private readonly source: WorkloadSource;
  private readonly labels = new Map<Calls, string>();
  private rank = 0;

  constructor(source: WorkloadSource) {
    this.source = source;
  }

  get nowMs(): number {
    return preciseWallMsOf(hostTime);
  }

  readonly observe: CallObserver = ({ calls, collection, method, args }) => {
    const frames = new Error().stack!.split('\n').slice(1 + OWN_FRAME_COUNT);
    // Outside an operation, only the direct caller tells a module's calls from those of Ringlet itself.
    const stack = (calls === undefined ? frames.slice(0, 1) : frames).join('\n');
    const position = this.source
      .positionOf(Object.assign(new Error(), { stack }))
      .replace(' at ', '');
    if (calls === undefined && position === '') return null;
    if (calls !== undefined && !this.labels.has(calls))
      this.labels.set(calls, `${calls.name} #${this.labels.size + 1}`);
    const { name = 'cluster' } = collection;
    const call: ModuleCall = {
      operation: calls === undefined ? null : this.labels.get(calls)!,
      position,
      method,
      callbackCount: 0,
      target: { kind: collection instanceof Bucket ? 'bucket' : 'map', name, key: args[0] },
      subject:
        typeof args[0] === 'function' || args.length === 0 ? name : `${name} ${shown(args[0])}`,
      text: `${name}.${method}(${args.map(shown).join(', ')})`,
      ...{ startMs: this.nowMs, endMs: Number.POSITIVE_INFINITY },
      ...{ startRank: this.rank++, endRank: Number.POSITIVE_INFINITY, result: '', error: null },
    };
    this.calls.push(call);
    for (const [index, callback] of args.entries()) {
      if (typeof callback !== 'function' || !['transaction', 'update'].includes(method)) continue;
      args[index] = new Proxy(callback, {
        apply(...given) {
          call.callbackCount += 1;
          return Reflect.apply(...given);
        },
      });
    }
    const end = (outcome: Partial<ModuleCall>): void =>
      void Object.assign(call, outcome, { endMs: this.nowMs, endRank: this.rank++ });
    return (returned) => {
      if (!types.isPromise(returned)) return end({});
      returned.then(
        (result) => end({ result: resultOf(result, method) }),
        (error: unknown) =>
          end({
            error: isRingletError(error)
              ? { code: error.code, isUnknown: !error.definite }
              : { code: shown(messageOf(error)), isUnknown: false },
          }),
      );
    };
  };
}

function resultOf(result: unknown, method: string): string {
  const { siblings, context } = Object(result);
  if (method === 'set' || (result === undefined && method !== 'get')) return '';
  if (context === undefined) return shown(result);
  if (!Array.isArray(siblings)) return '';
  return siblings.length > 1 ? `${siblings.length} siblings` : shown(siblings[0]);
}

function shown(value: unknown): string {
  if (typeof value === 'function') return '…';
  const text = inspect(value, {
    depth: 1,
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
  }).replace(/context: '[^']*'/, 'context');
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text;
}
