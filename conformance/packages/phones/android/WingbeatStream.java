package com.example.app;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.IOException;
import java.util.*;
import java.util.concurrent.*;
import okhttp3.*;
import okio.BufferedSource;
import org.json.*;

/** Follows topics over server-sent events and keeps reconnecting until you stop it or it loses them all. */
public final class WingbeatStream {
  public interface Listener {
    /** The payload is a JSONObject, or a base64 String for a binary message. */
    void onMessage(String topic, String event, Object payload) throws Exception;

    /** Called when the app may have missed messages. Load the topic's data here. */
    void onGap(String topic) throws Exception;

    /** Called when a connection closes or fails, or when another callback throws. */
    void onError(Exception error);
  }

  private static final String REMOVED = "the server has removed the client from all topics";
  private static final int MAX_SILENCE_SECONDS = 35; // two missed keep-alives
  private static final int MAX_LINE_BYTES = 16 << 20;
  private static final long MIN_BACKOFF_MS = 1_000;
  private static final long MAX_BACKOFF_MS = 16_000;
  private static final long MAX_RETRY_MS = 3_600_000;
  private static final long REVOKED_MS = 1_100; // A revocation also covers tokens from the rest of its second.
  private static final int MAX_FRESH_TOKENS = 3; // A second revocation may hit the first of them.

  // Don't pool idle connections, because they may be dead by the next attempt.
  private final OkHttpClient client = new OkHttpClient.Builder()
      .connectionPool(new ConnectionPool(0, 1, SECONDS))
      .readTimeout(MAX_SILENCE_SECONDS, SECONDS)
      .followRedirects(false)
      .build();
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final HttpUrl url;
  private final Set<String> topics;
  private final Callable<String> fetchToken;
  private final Executor executor;
  private final Listener listener;
  private volatile String lastId;
  private volatile String token;
  private Call call;
  private long backoffMs = MIN_BACKOFF_MS;
  private long retryMs;
  private String revokedTopic; // set until the server has judged a fresh token for it
  private int freshTokens;
  private boolean mustReconnect;
  private boolean isRemoved;

  /** Connects immediately. fetchToken is allowed to block. The listener runs on the executor. */
  public WingbeatStream(String url, List<String> topics, String lastId,
      Callable<String> fetchToken, Executor executor, Listener listener) {
    this.url = HttpUrl.get(url);
    this.topics = new LinkedHashSet<>(topics);
    this.lastId = Objects.requireNonNull(lastId);
    this.fetchToken = fetchToken;
    this.executor = executor;
    this.listener = listener;
    threads.execute(this::run);
  }

  /** Pass this ID to a new stream to resume after the last delivered message. */
  public String getLastId() {
    return lastId;
  }

  /** Waits for any callback running on another thread. No callbacks run after this returns. */
  public synchronized void stop() {
    threads.shutdownNow();
    if (call != null) call.cancel();
  }

  private void run() {
    try {
      while (true) {
        connect();
        if (isRemoved) stop();
        if (threads.isShutdown()) return;
        Thread.sleep(retryMs);
      }
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
    }
  }

  private void connect() throws InterruptedException {
    retryMs = (long) (backoffMs * (1 + Math.random()));
    backoffMs = Math.min(2 * backoffMs, MAX_BACKOFF_MS);
    mustReconnect = false;
    try (Response response = newCall(token()).execute()) {
      int status = response.code();
      if (status == 401 || status == 403) token = null;
      if (status == 403 && revokedTopic != null && ++freshTokens > MAX_FRESH_TOKENS) isRemoved = true;
      if (isRemoved) throw new IOException(REMOVED);
      if (status != 200) throw new IOException("expected the status 200, got " + status);
      read(response.body().source());
    } catch (Exception error) {
      deliver(() -> listener.onError(error));
    }
  }

  private String token() throws Exception {
    if (token != null) return token;
    String fresh = threads.invokeAny(Collections.singleton(fetchToken), MAX_SILENCE_SECONDS, SECONDS);
    // Validate the token here, because OkHttp's error message could leak it.
    if (!fresh.matches("[!-~]*")) throw new IOException("expected a token of visible ASCII characters");
    token = fresh;
    return fresh;
  }

  private synchronized Call newCall(String token) {
    HttpUrl.Builder target = url.newBuilder().addQueryParameter("last_event_id", lastId);
    for (String topic : topics) target.addQueryParameter("topic", topic);
    Request.Builder request = new Request.Builder().url(target.build()).header("Accept", "text/event-stream");
    if (!token.isEmpty()) request.header("Authorization", "Bearer " + token);
    call = client.newCall(request.build());
    if (threads.isShutdown()) call.cancel();
    return call;
  }

  private void read(BufferedSource source) throws IOException, InterruptedException {
    Map<String, String> fields = new HashMap<>();
    while (!source.exhausted()) {
      String line = source.readUtf8LineStrict(MAX_LINE_BYTES);
      String[] field = line.split(": ?", 2);
      if (field.length == 2 && field[0].matches("data|event|id|retry")) fields.put(field[0], field[1]);
      if (!line.isEmpty()) continue; // Only an empty line completes an event.
      if (fields.containsKey("retry")) {
        retryMs = Math.min(Long.parseLong(fields.get("retry")), MAX_RETRY_MS);
        backoffMs = MIN_BACKOFF_MS;
      }
      String id = fields.containsKey("id") ? fields.get("id") : lastId;
      String data = fields.containsKey("event") ? null : fields.get("data"); // Skip keep-alives.
      if (lastId.isEmpty() && !id.isEmpty()) {
        for (String topic : topics) deliver(() -> listener.onGap(topic));
      }
      deliver(() -> handle(id, data));
      if (isRemoved) throw new IOException(REMOVED);
      if (mustReconnect) throw new IOException("the server has revoked the token for a topic");
      fields.clear();
    }
    throw new IOException("the server has ended the stream");
  }

  private void handle(String id, String data) throws Exception {
    lastId = id;
    if (data == null) return;
    JSONObject message = new JSONObject(data);
    String topic = message.getString("topic");
    String event = message.getString("event");
    // The token may have expired or been revoked, so fetch a new one on the next attempt.
    boolean isRefusal = event.equals("phx_reply")
        && message.getJSONObject("payload").optString("status").equals("error");
    if (isRefusal || event.equals("phx_close") || event.equals("phx_error")) token = null;
    if (event.equals("phx_close")) handleClose(topic, message.getJSONObject("payload").optString("reason"));
    if (event.equals("phx_reply") && topic.equals(revokedTopic)) {
      JSONObject response = message.getJSONObject("payload").optJSONObject("response");
      boolean isStale = isRefusal && response != null && response.has("stale");
      if (isStale && ++freshTokens <= MAX_FRESH_TOKENS) reconnectAfterRevocation();
      else revokedTopic = null;
    }
    if (!event.equals("phx_history")) listener.onMessage(topic, event, message.get("payload"));
    else if (message.getJSONObject("payload").optString("state").equals("gap")) listener.onGap(topic);
  }

  private void handleClose(String topic, String reason) {
    if (reason.equals("kicked") && topics.remove(topic)) isRemoved = topics.isEmpty();
    if (!reason.equals("revoked")) return;
    revokedTopic = topic;
    freshTokens = 1;
    reconnectAfterRevocation();
  }

  /** A stream can't change its token, so only a new connection can bring the topic back. */
  private void reconnectAfterRevocation() {
    mustReconnect = true;
    retryMs = REVOKED_MS + (long) (400 * Math.random());
  }

  private interface Callback {
    void run() throws Exception;
  }

  /** Blocks until the callback has run, so that events stay in order and never pile up. */
  private void deliver(Callback callback) throws InterruptedException {
    if (threads.isShutdown()) throw new InterruptedException();
    CountDownLatch done = new CountDownLatch(1);
    executor.execute(() -> {
      synchronized (this) {
        try {
          if (!threads.isShutdown()) callback.run();
        } catch (Exception error) {
          if (!threads.isShutdown()) listener.onError(error);
        } finally {
          done.countDown();
        }
      }
    });
    done.await();
  }
}
