// Runs a program, and sends it an event of the console for each line of input: 0 for Ctrl-C, 1 for Ctrl-Break, 2 for a
// closed console. Ends with the status of the program.
//
//     console-event COMMAND_LINE
//
// GenerateConsoleCtrlEvent cannot send the last one. So this does what the console does: it starts a thread at
// `CtrlRoutine` in the program.

#include <stdio.h>
#include <windows.h>

static DWORD WINAPI send_events(void *process) {
  // A system library has the same address in all processes.
  void *routine = (void *)GetProcAddress(GetModuleHandleA("kernelbase.dll"), "CtrlRoutine");
  for (int event; scanf("%d", &event) == 1;) {
    CreateRemoteThread(process, NULL, 0, (LPTHREAD_START_ROUTINE)routine, (void *)(INT_PTR)event, 0, NULL);
  }
  // The test has ended.
  return TerminateProcess(process, 1);
}

int main(int count, char **arguments) {
  STARTUPINFOA startup = {
      .cb = sizeof startup,
      .dwFlags = STARTF_USESTDHANDLES,
      .hStdOutput = GetStdHandle(STD_OUTPUT_HANDLE),
      .hStdError = GetStdHandle(STD_ERROR_HANDLE),
  };
  PROCESS_INFORMATION program;
  if (count != 2 || !CreateProcessA(NULL, arguments[1], NULL, NULL, TRUE, 0, NULL, NULL, &startup, &program)) {
    fprintf(stderr, "expected one argument: the command line of a program\n");
    return 2;
  }
  CreateThread(NULL, 0, send_events, program.hProcess, 0, NULL);
  WaitForSingleObject(program.hProcess, INFINITE);
  DWORD status = 1;
  GetExitCodeProcess(program.hProcess, &status);
  // `exit` would wait for the thread that reads the input.
  TerminateProcess(GetCurrentProcess(), status);
}
