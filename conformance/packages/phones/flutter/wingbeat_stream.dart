import 'dart:async';
import 'dart:convert';
import 'dart:io';
import 'dart:math';

const _maxSilence = Duration(seconds: 35); // two missed keep-alives
const _maxEventBytes = 16 << 20;
const _minBackoffMs = 1000;
const _maxBackoffMs = 16000;
const _maxRetryMs = 3600000;
const _revokedMs = 1100; // A revocation also covers tokens from the rest of its second.
const _maxFreshTokens = 3; // A second revocation may hit the first of them.
const _removed = HttpException('the server has removed the client from all topics');
final _field = RegExp(r'^(data|event|id|retry): ?');

/// Follows topics over server-sent events and keeps reconnecting until you stop it or it loses them all.
class WingbeatStream {
  WingbeatStream(
    this.url, {
    required Iterable<String> topics,
    required this.fetchToken,
    required this.onMessage,
    required this.onGap,
    required this.onError,
    String lastId = '',
  }) : _topics = topics.toSet(),
       _lastId = lastId {
    _timer = Timer(Duration.zero, _connect);
  }

  final Uri url;
  final Future<String> Function() fetchToken;

  /// The payload is a map, or a base64 string for a binary message.
  final void Function(String topic, String event, dynamic payload) onMessage;

  /// Called when the app may have missed messages. Load the topic's data here.
  final void Function(String topic) onGap;

  /// Called when a connection closes or fails, or when another callback throws.
  final void Function(Object error) onError;

  final Set<String> _topics;
  String _lastId;
  String? _token;
  HttpClient? _client; // null between connection attempts and after stop()
  Timer? _timer; // the read timeout, or the delay before the next attempt
  int _backoffMs = _minBackoffMs;
  int _retryMs = 0;
  String? _revokedTopic; // set until the server has judged a fresh token for it
  int _freshTokens = 0;
  bool _mustReconnect = false;
  bool _isRemoved = false;

  /// Pass this ID to a new stream to resume after the last delivered message.
  String get lastId => _lastId;

  /// Stops the stream. No callbacks run after this returns.
  void stop() {
    final client = _client;
    _client = null; // Clear this first, because close() reports an error immediately.
    _timer?.cancel();
    client?.close(force: true);
  }

  Future<void> _connect() async {
    final client = _client = HttpClient();
    _retryMs = _backoffMs + Random().nextInt(_backoffMs);
    _backoffMs = min(2 * _backoffMs, _maxBackoffMs);
    _mustReconnect = false;
    try {
      _expectInput();
      final token = _token ?? await fetchToken();
      if (client != _client) return;
      // Validate the token here, because Dart's error message would leak it.
      if (token.contains(RegExp('[^!-~]'))) {
        throw const FormatException('expected a token of visible ASCII characters');
      }
      _token = token;
      await _read(client, await _request(client, token));
      throw const HttpException('the server has ended the stream');
    } catch (error) {
      if (client == _client) _fail(error);
    }
  }

  Future<HttpClientResponse> _request(HttpClient client, String token) async {
    final query = {...url.queryParametersAll, 'topic': _topics, 'last_event_id': _lastId};
    final request = await client.getUrl(url.replace(queryParameters: query));
    request.followRedirects = false;
    request.headers.set('Accept', 'text/event-stream');
    if (token.isNotEmpty) request.headers.set('Authorization', 'Bearer $token');
    final response = await request.close();
    final status = response.statusCode;
    if (status == 401 || status == 403) _token = null;
    if (status == 403 && _revokedTopic != null && ++_freshTokens > _maxFreshTokens) _isRemoved = true;
    if (_isRemoved) throw _removed;
    if (status != 200) throw HttpException('expected the status 200, got $status');
    return response;
  }

  Future<void> _read(HttpClient client, Stream<List<int>> body) async {
    final fields = <String, String>{};
    var eventBytes = 0;
    final input = body.map((bytes) {
      if (client == _client) _expectInput();
      eventBytes += bytes.length;
      if (eventBytes <= _maxEventBytes) return bytes;
      throw const HttpException('expected an event of at most $_maxEventBytes bytes');
    });
    await for (final line in input.transform(utf8.decoder).transform(const LineSplitter())) {
      if (client != _client) return;
      final field = _field.matchAsPrefix(line);
      if (field != null) fields[field[1]!] = line.substring(field.end);
      if (line.isNotEmpty) continue; // Only an empty line completes an event.
      if (fields['retry'] case final retry?) {
        _retryMs = min(int.parse(retry), _maxRetryMs);
        _backoffMs = _minBackoffMs;
      }
      final id = fields['id'] ?? _lastId;
      final data = fields.containsKey('event') ? null : fields['data']; // Skip keep-alives.
      if (_lastId.isEmpty && id.isNotEmpty) {
        for (final topic in _topics) {
          _deliver(() => onGap(topic));
        }
      }
      _deliver(() => _handle(id, data));
      if (_isRemoved) throw _removed;
      if (_mustReconnect) throw const HttpException('the server has revoked the token for a topic');
      fields.clear();
      eventBytes = 0;
    }
  }

  void _handle(String id, String? data) {
    _lastId = id;
    if (data == null) return;
    final {'topic': String topic, 'event': String event, 'payload': payload} = jsonDecode(data) as Map;
    // The token may have expired or been revoked, so fetch a new one on the next attempt.
    final isRefusal = event == 'phx_reply' && (payload as Map)['status'] == 'error';
    if (isRefusal || event == 'phx_close' || event == 'phx_error') _token = null;
    if (event == 'phx_close') _handleClose(topic, (payload as Map)['reason']);
    if (event == 'phx_reply' && topic == _revokedTopic) {
      final response = (payload as Map)['response'];
      final isStale = isRefusal && response is Map && response.containsKey('stale');
      if (isStale && ++_freshTokens <= _maxFreshTokens) {
        _reconnectAfterRevocation();
      } else {
        _revokedTopic = null;
      }
    }
    if (event != 'phx_history') return onMessage(topic, event, payload);
    if (payload case {'state': 'gap'}) onGap(topic);
  }

  void _handleClose(String topic, Object? reason) {
    if (reason == 'kicked' && _topics.remove(topic)) _isRemoved = _topics.isEmpty;
    if (reason != 'revoked') return;
    _revokedTopic = topic;
    _freshTokens = 1;
    _reconnectAfterRevocation();
  }

  /// A stream can't change its token, so only a new connection can bring the topic back.
  void _reconnectAfterRevocation() {
    _mustReconnect = true;
    _retryMs = _revokedMs + Random().nextInt(400);
  }

  void _deliver(void Function() callback) {
    try {
      if (_client != null) callback();
    } catch (error) {
      if (_client != null) onError(error);
    }
  }

  void _expectInput() {
    _timer?.cancel();
    _timer = Timer(_maxSilence, () => _fail(TimeoutException('no input', _maxSilence)));
  }

  void _fail(Object error) {
    stop();
    if (!_isRemoved) _timer = Timer(Duration(milliseconds: _retryMs), _connect);
    onError(error);
  }
}
