/** The place from which an application has started some I/O, which Node.js and its packages perform later. */
import { AsyncResource } from 'node:async_hooks';

/** The frames of an SDK or a framework can lie between the I/O and the application's line. */
const STACK_DEPTH = 200;

let current: Origin | null = null;
let scheduler: Origin | null = null;

export class Origin extends AsyncResource {
  /** V8 formats this stack only when it is read. */
  private readonly captured: Error;
  private readonly scheduler: Origin | null = scheduler;

  /** Returns the origin of the running code. */
  static here(): Origin {
    return current ?? new Origin();
  }

  constructor() {
    super('Origin');
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = STACK_DEPTH;
    this.captured = new Error();
    Error.stackTraceLimit = stackTraceLimit;
    scheduler = null;
  }

  /** Attributes the I/O that `work` starts synchronously to this origin. */
  attribute<T>(work: () => T): T {
    const outer = current;
    current = this;
    try {
      return work();
    } finally {
      current = outer;
    }
  }

  /** Runs a callback that was scheduled here. Only its first I/O continues this stack, because other callers may have added the rest. */
  continueIn<T>(callback: () => T): T {
    scheduler = this;
    try {
      return callback();
    } finally {
      scheduler = null;
    }
  }

  /** Returns an error with the stack of this origin. */
  errorOf(message: string): Error {
    return Object.assign(new Error(message), {
      stack: `${this.captured.stack}\n${this.scheduler?.captured.stack ?? ''}`,
    });
  }
}
