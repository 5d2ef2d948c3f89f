/** The streams of a table: the one that is on, and those that were switched off within the last day. */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { CHANGE_TTL_MS } from '../changes/change-log.ts';

/** The parts of a change that a stream shows. */
export type StreamView = 'NEW_IMAGE' | 'OLD_IMAGE' | 'NEW_AND_OLD_IMAGES' | 'KEYS_ONLY';

export interface TableStream {
  readonly view: StreamView;
  /** Each stream of a table has a label of its own, the time when it began. */
  readonly label: string;
}

/** A stream that was switched off. It can be read for as long as the log keeps its changes. */
export interface EndedStream extends TableStream {
  /** Later changes are not in it. */
  readonly lastNumber: number;
  readonly endMs: number;
}

interface WithStreams {
  readonly stream: TableStream | null;
  /** The latest first. Tables whose stream was never switched off lack it. */
  readonly endedStreams?: readonly EndedStream[];
}

/** A program may switch a stream on and off all day. The oldest go then. */
const ENDED_COUNT_MAX = 100;

/** All that can be read, the latest first. */
export function streamsOf({
  stream,
  endedStreams = [],
}: WithStreams): readonly (TableStream | EndedStream)[] {
  const ended = endedStreams.filter(({ endMs }) => endMs + CHANGE_TTL_MS > hostTime.wallMs);
  return stream === null ? ended : [stream, ...ended];
}

/** @param lastNumber Of the last change that the stream has. */
export function endStream(record: WithStreams, lastNumber: number): WithStreams {
  const [last, ...earlier] = streamsOf(record);
  const ended = { ...last!, lastNumber, endMs: hostTime.wallMs };
  const kept = earlier.slice(0, ENDED_COUNT_MAX - 1) as readonly EndedStream[];
  return { stream: null, endedStreams: [ended, ...kept] };
}
