/** Reads a whole frame, as the port that receives it does. */
import { FrameReader, type FrameSink } from '../../../lib/core/protocol/frame.ts';

/** @returns what the header says */
export function readFrame(frame: Uint8Array, sink: FrameSink) {
  const reader = new FrameReader(frame);
  reader.deliver(sink);
  const { count, acknowledgedBytes } = reader;
  return { count, acknowledgedBytes };
}
