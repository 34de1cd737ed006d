package com.example.app;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import org.json.*;

/** The app of the tests. README.md describes its input and output. */
final class Driver implements WingbeatStream.Listener {
  private final ExecutorService mainThread = Executors.newSingleThreadExecutor();
  private volatile CompletableFuture<JSONObject> answer = new CompletableFuture<>();
  private volatile WingbeatStream stream;

  public static void main(String[] args) throws Exception {
    System.setOut(new PrintStream(new FileOutputStream(FileDescriptor.out), true, "UTF-8"));
    Driver driver = new Driver();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) driver.obey(new JSONObject(line));
    driver.mainThread.shutdown();
  }

  private void obey(JSONObject command) throws Exception {
    switch (command.getString("type")) {
      case "start":
        mainThread.submit(() -> start(command)).get();
        break;
      case "stop":
        stop();
        break;
      default:
        answer.complete(command);
    }
  }

  private Void start(JSONObject command) throws JSONException {
    List<String> topics = new ArrayList<>();
    JSONArray names = command.getJSONArray("topics");
    for (int i = 0; i < names.length(); i++) topics.add(names.getString(i));
    String url = command.getString("url");
    stream = new WingbeatStream(url, topics, command.getString("lastId"), this::fetchToken, mainThread, this);
    return null;
  }

  private void stop() {
    stream.stop();
    report("stopped", stream.getLastId());
  }

  private String fetchToken() throws Exception {
    CompletableFuture<JSONObject> pending = new CompletableFuture<>();
    answer = pending;
    report("token");
    JSONObject result = pending.get();
    if (!result.has("token")) throw new IOException("the backend is down");
    return result.getString("token");
  }

  @Override
  public void onMessage(String topic, String event, Object payload) throws IOException {
    report("message", topic, event, payload);
    if (event.equals("stop")) stop();
    if (event.equals("throw")) throw new IOException("the callback has failed");
  }

  @Override
  public void onGap(String topic) {
    report("gap", topic);
  }

  @Override
  public void onError(Exception error) {
    report("error", error.toString());
  }

  private static void report(Object... parts) {
    System.out.println(new JSONArray(Arrays.asList(parts)));
  }
}
