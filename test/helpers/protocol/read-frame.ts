/** Reads a complete frame, as the receiving port does. */
import { FrameReader, type FrameSink } from '../../../lib/core/protocol/frame.ts';

/** Delivers a frame's messages to `sink`, and returns the fields of its header. */
export function readFrame(frame: Uint8Array, sink: FrameSink) {
  const reader = new FrameReader(frame);
  reader.deliver(sink);
  const { count, acknowledgedBytes } = reader;
  return { count, acknowledgedBytes };
}
