/** The records from which conclusions about one key are drawn, and the form of a conclusion. */
import type { FaultSpan } from './fault-spans.ts';
import type { KeyState, PastRequest } from './request-history.ts';
import type { NameOf } from './request-text.ts';

export interface KeyEvidence {
  readonly requests: readonly PastRequest[];
  /** The requests that have not finished. */
  readonly inFlight?: readonly PastRequest[];
  /** The versions that the running nodes store now. */
  readonly stored?: KeyState;
  /** The faults, or `null` if they were not recorded. */
  readonly faults: readonly FaultSpan[] | null;
  readonly nameOf: NameOf;
  /** The members of the ring, which resolve the locations of clients. */
  readonly members?: readonly { readonly id: string; readonly rack: string | null }[];
  /** The key's current replica nodes, for the requests that have not recorded theirs. */
  readonly replicas?: readonly string[];
}

export interface Conclusion {
  readonly kind: 'stale-read' | 'siblings' | 'last-writer-wins' | 'failure';
  readonly text: string;
  /** The requests that the text names. The first is its subject, unless the subject is the stored key. */
  readonly requests: readonly PastRequest[];
  /** The faults that the text names. */
  readonly faults: readonly FaultSpan[];
}
