// The app of the tests. README.md describes its input and output.

import 'dart:async';
import 'dart:convert';
import 'dart:io';

import 'wingbeat_stream.dart';

late WingbeatStream stream;
late Completer<String?> answer;

Future<void> main() async {
  await for (final line in stdin.transform(utf8.decoder).transform(const LineSplitter())) {
    final command = jsonDecode(line) as Map;
    switch (command['type']) {
      case 'start':
        start(command);
      case 'stop':
        stop();
      default:
        if (!answer.isCompleted) answer.complete(command['token'] as String?);
    }
  }
}

void start(Map command) {
  stream = WingbeatStream(
    Uri.parse(command['url'] as String),
    topics: (command['topics'] as List).cast(),
    lastId: command['lastId'] as String,
    fetchToken: fetchToken,
    onMessage: (topic, event, payload) {
      report(['message', topic, event, payload]);
      if (event == 'stop') stop();
      if (event == 'throw') throw Exception('the callback has failed');
    },
    onGap: (topic) => report(['gap', topic]),
    onError: (error) => report(['error', '$error']),
  );
}

void stop() {
  stream.stop();
  report(['stopped', stream.lastId]);
}

Future<String> fetchToken() async {
  answer = Completer();
  report(['token']);
  return await answer.future ?? (throw Exception('the backend is down'));
}

void report(List<Object?> parts) => stdout.writeln(jsonEncode(parts));
