/** A promise that records whether anyone has awaited it or attached a callback to it. */
export class WatchedPromise<Result> extends Promise<Result> {
  isObserved = false;
  /** True once `catch` was called. */
  isCaught = false;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /** Follows another promise. Its rejection is never reported as unhandled. */
  static following<Result>(source: Promise<Result>): WatchedPromise<Result> {
    const watched = new WatchedPromise<Result>((resolve, reject) => source.then(resolve, reject));
    watched.catch(() => {});
    watched.isObserved = false;
    watched.isCaught = false;
    return watched;
  }

  // biome-ignore lint/suspicious/noThenProperty: `await`, `catch` and `finally` all call this method.
  override then<Fulfilled = Result, Rejected = never>(
    onFulfilled?: ((value: Result) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.isObserved = true;
    this.isCaught ||= !onFulfilled;
    return super.then(onFulfilled, onRejected);
  }
}
