/**
 * Messages as bytes, and frames: all that a turn sends from one thread to another, in one buffer.
 *
 * A message is the number of its kind and then its fields, as its codec writes them (see
 * `layout.ts`). A frame has a header of 20 bytes: version (4), count of messages (4), bytes
 * acknowledged (4), and the time of the first message by the sender's clock (8). For each message
 * follow its length (4), source (2), target (2) and itself. Bytes acknowledged are those of the
 * frames that the sender has received since its last frame: the credit that it gives back. A frame
 * of no messages carries that alone.
 *
 * Invariants:
 * 1. `readMessage` returns what `writeMessage` was given, but for deadlines, which become whole
 *    milliseconds, and a value's `head`, which becomes a part of it. It never returns a message of a wrong shape. Blobs are views of the input.
 * 2. One damaged or unknown message costs that message; the others of its frame are delivered.
 */
import type { ActorAddress } from '../base/address.ts';
import {
  allocateBytes,
  ByteReader,
  ByteWriter,
  copyBytes,
  MalformedError,
  writeBinaryString,
} from '../base/bytes.ts';
import { type Message, messageCodecs } from './messages.ts';

/** Appends a message. */
export function writeMessage(writer: ByteWriter, message: Message): void {
  writer.uint8(message.kind);
  messageCodecs[message.kind]!.write(writer, message);
}

/** @throws {MalformedError} on bytes that no message has, such as those of an unknown kind */
export function readMessage(reader: ByteReader): Message {
  const kind = reader.uint8();
  const codec = messageCodecs[kind];
  if (codec === undefined) throw new MalformedError(`unknown message kind ${kind}`);
  return codec.read(reader);
}

/** The size of a message without its keys, records and contexts. */
const FIXED_BYTES = 32;

/**
 * Estimates the size of a message, for mailboxes and for links with limited bandwidth. It writes
 * nothing, and does not depend on whether the message leaves its thread.
 */
export function messageBytes(message: Message): number {
  return FIXED_BYTES + messageCodecs[message.kind]!.size(message);
}

// ------------------------------------------------------------------------------------------- frames

const FRAME_VERSION = 2;
const HEADER_SIZE = 20;
const MESSAGE_HEADER_SIZE = 8;

/** Collects messages and packs them into a frame. Used again after each {@link take}. */
export class FrameBuilder {
  private readonly writer: ByteWriter;
  /** Messages collected so far. */
  count = 0;
  /** Bytes that the frame would have now. */
  size = HEADER_SIZE;

  /** @param capacity Bytes to make room for at first. */
  constructor(capacity = 64 * 1024) {
    this.writer = new ByteWriter(capacity);
    this.writer.skip(HEADER_SIZE);
  }

  add(source: ActorAddress, target: ActorAddress, message: Message): void {
    const { writer } = this;
    const start = writer.skip(MESSAGE_HEADER_SIZE);
    writeMessage(writer, message);
    writer.patchUint32(start, writer.length - start - MESSAGE_HEADER_SIZE);
    writer.patchUint32(start + 4, (target << 16) | source);
    this.count++;
    this.size = writer.length;
  }

  /** The frame, whose buffer may be transferred. */
  take(acknowledgedBytes: number, firstMs = 0): Uint8Array<ArrayBuffer> {
    const frame = this.seal(acknowledgedBytes, firstMs).take();
    this.writer.skip(HEADER_SIZE);
    return frame;
  }

  /** The frame as a binary string: see {@link bytesOfFrame}. */
  takeText(acknowledgedBytes: number, firstMs: number): string {
    const frame = this.seal(acknowledgedBytes, firstMs).takeBinaryString();
    this.writer.skip(HEADER_SIZE);
    return frame;
  }

  /** Writes the header, and counts the next frame's messages from here on. */
  private seal(acknowledgedBytes: number, firstMs: number): ByteWriter {
    const { writer } = this;
    writer.patchUint32(0, FRAME_VERSION);
    writer.patchUint32(4, this.count);
    writer.patchUint32(8, acknowledgedBytes);
    writer.patchFloat64(12, firstMs);
    this.count = 0;
    this.size = HEADER_SIZE;
    return writer;
  }
}

/** The bytes of a frame in either of its forms. They may share their buffer. */
export function bytesOfFrame(frame: Uint8Array | string): Uint8Array {
  if (typeof frame !== 'string') return frame;
  const bytes = allocateBytes(frame.length);
  writeBinaryString(bytes, 0, frame);
  return bytes;
}

/** Where a frame's messages go. */
export interface FrameSink {
  deliver(source: ActorAddress, target: ActorAddress, message: Message, size: number): void;
  /** Called for each message that could not be read. */
  malformed(source: ActorAddress, target: ActorAddress): void;
}

/**
 * In larger frames a message is copied unless it takes up half of the frame. Under load few messages
 * are taken, and each that waits would keep its whole frame.
 */
const SHARED_BYTES_MAX = 1 << 20;

/** A frame that has arrived. */
export class FrameReader {
  declare private readonly reader: ByteReader;
  /** The number of messages in the frame. */
  declare readonly count: number;
  /** Bytes that the frame's sender has received since its last frame. */
  declare readonly acknowledgedBytes: number;
  /** When the first message was added, by the clock of the sender; 0 if there is none. */
  declare readonly firstMs: number;

  /** @throws {MalformedError} if the header cannot be read */
  constructor(frame: Uint8Array) {
    const reader = new ByteReader(frame);
    if (reader.uint32() !== FRAME_VERSION) throw new MalformedError('frame version');
    this.reader = reader;
    this.count = reader.uint32();
    this.acknowledgedBytes = reader.uint32();
    this.firstMs = reader.float64();
  }

  /**
   * Hands every message to `sink`, in order.
   *
   * @throws {MalformedError} if the frame itself, not a message in it, cannot be read
   */
  deliver(sink: FrameSink): void {
    const { reader, count } = this;
    const frameSize = reader.bytes.length;
    for (let index = 0; index < count; index++) {
      const length = reader.uint32();
      const addresses = reader.uint32();
      const source = (addresses & 0xffff) as ActorAddress;
      const target = (addresses >>> 16) as ActorAddress;
      const start = reader.skip(length);
      const end = reader.offset;
      reader.offset = start;
      const isCopied = frameSize > SHARED_BYTES_MAX && length < frameSize / 2;
      const body = isCopied ? new ByteReader(copyBytes(reader.bytes.subarray(start, end))) : reader;
      const bodyEnd = body.offset + length;
      let message: Message | null = null;
      try {
        message = readMessage(body);
      } catch (error) {
        if (!(error instanceof MalformedError)) throw error;
      }
      const isWhole = body.offset === bodyEnd;
      reader.offset = end;
      if (message === null || !isWhole) sink.malformed(source, target);
      else sink.deliver(source, target, message, length + MESSAGE_HEADER_SIZE);
    }
    if (!reader.isAtEnd) throw new MalformedError('bytes after the last message');
  }
}
