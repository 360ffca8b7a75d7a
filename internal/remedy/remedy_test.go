package remedy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// followedElsewhere has the remedies that a test carries out without naming them, because it needs another program or
// a whole installation. The value is that test.
var followedElsewhere = map[string]string{
	"UseKueueDefault": "TestKueue_JobNeedsBothItsLockAndQuota",
	"ReinstallGate":   "TestAdoption_PoliciesDeletedAndRestored",
	"RepairStatus":    "TestMalformedStatus_AlreadyStored_Slow",
	"ReplaceJob":      "TestRemedy_RecreateJob",
	"AskForScope":     "TestScope_EnterAndLeave",
}

// source is a parsed file of the repository.
type source struct {
	*ast.File
	path string
}

// parse returns the tests or the other Go files under some directories of the repository.
func parse(t *testing.T, tests bool, dirs ...string) (files []source) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join("..", "..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") != tests {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			files = append(files, source{file, path})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// nameOf returns the last identifier of an expression such as a or p.a, or "".
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// Each remedy is the first argument of a test's follow, or the remedy of a case in a test's table.
func TestRemedies_AreFollowed(t *testing.T) {
	followed, tests := map[string]bool{}, map[string]bool{}
	for _, file := range parse(t, true, "cmd", "controllers", "internal", "test") {
		for node := range ast.Preorder(file.File) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				tests[n.Name.Name] = true
			case *ast.CallExpr:
				if nameOf(n.Fun) == "follow" && len(n.Args) > 0 {
					followed[nameOf(n.Args[0])] = true
				}
			case *ast.KeyValueExpr:
				if nameOf(n.Key) == "remedy" {
					followed[nameOf(n.Value)] = true
				}
			}
		}
	}
	for _, file := range parse(t, false, "internal/remedy") {
		for node := range ast.Preorder(file.File) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || nameOf(spec.Type) != "Remedy" {
				continue
			}
			if name := spec.Names[0].Name; !followed[name] && !tests[followedElsewhere[name]] {
				t.Errorf("no test carries out remedy.%s: add it to controllers/internal/simulation/remedy_test.go or the doctor's doctor_test.go", name)
			}
		}
	}
}

var (
	word = regexp.MustCompile(`[a-z]{2}`)
	// instruction matches a sentence or clause that begins with an imperative.
	instruction = regexp.MustCompile(`(?i)(?:[.;:]|, or|, then) (?:add|apply|check|correct|create|delete|fix|raise|recreate|remove|run|set|stop|use) |kubectl `)
)

// Advice can't bypass this package: neither as the remedy of a finding, nor inside the text of an event or diagnosis.
func TestRemedies_AreDeclaredHere(t *testing.T) {
	for _, file := range parse(t, false, "controllers/internal/report", "internal/diagnosis", "cmd/kubectl-distlock/internal/doctor", "cmd/kubectl-distlock/internal/inspect") {
		for node := range ast.Preorder(file.File) {
			if text := literalIn(remedyIn(node), word); text != "" {
				t.Errorf("%s: declare the remedy %s in package remedy", file.path, text)
			}
		}
	}
	for _, file := range parse(t, false, "controllers/internal/report", "internal/diagnosis") {
		if text := literalIn(file.File, instruction); text != "" {
			t.Errorf("%s: declare the advice in %s in package remedy", file.path, text)
		}
	}
}

// remedyIn returns the expression that a node makes the remedy of a finding, or nil.
func remedyIn(node ast.Node) ast.Node {
	switch n := node.(type) {
	case *ast.KeyValueExpr:
		if nameOf(n.Key) == "Remedy" {
			return n.Value
		}
	case *ast.AssignStmt:
		if slices.Contains([]string{"Remedy", "advice"}, nameOf(n.Lhs[0])) {
			return n.Rhs[0]
		}
	case *ast.CallExpr:
		if slices.Contains([]string{"problemf", "warnf"}, nameOf(n.Fun)) {
			return n.Args[1]
		}
	case *ast.CompositeLit:
		mayBeProblem := len(n.Elts) == 3 && (n.Type == nil || nameOf(n.Type) == "Problem")
		if mayBeProblem && token.IsExported(nameOf(n.Elts[0])) {
			return n.Elts[2]
		}
	}
	return nil
}

// literalIn returns the first string literal under a node that matches a pattern, or "".
func literalIn(root ast.Node, pattern *regexp.Regexp) string {
	if root == nil {
		return ""
	}
	for node := range ast.Preorder(root) {
		if literal, ok := node.(*ast.BasicLit); ok && pattern.MatchString(literal.Value) {
			return literal.Value
		}
	}
	return ""
}

// carriedOutBy has the remaining advice that changes a lock, a request or the installation. The key is part of its
// source line, and the value is the test that carries it out.
var carriedOutBy = map[string]string{
	`to keep it longer instead`:                 "TestRemedy_PrintedCommands",
	`was revoked, so stop its work`:             "TestRemedy_PrintedCommands",
	`Suggest("release", "lockclaim/"`:           "TestRemedy_PrintedCommands",
	`to release that hold instead`:              "TestRemedy_PrintedCommands",
	`Suggest("extend", r.locks`:                 "TestRemedy_PrintedCommands",
	`Suggest(slices.Insert(`:                    "TestRemedy_PrintedCommands",
	`To end the pause`:                          "TestRemedy_PrintedCommands",
	`stays paused until you run`:                "TestRemedy_PrintedCommands",
	`Suggest("create", "NAME")`:                 "TestRemedy_PrintedCommands",
	`if the lock is new`:                        "TestRemedy_PrintedCommands",
	`to delete a lock`:                          "TestRemedy_PrintedCommands",
	`to release it: `:                           "TestRemedy_ReleaseAfterGrant",
	`A running command or Job releases it`:      "TestRemedy_StopHolder",
	`To stop it, run kubectl distlock revoke`:   "TestRemedy_StopHolder",
	`first run kubectl distlock pause`:          "TestRemedy_StopHolder",
	`to stop and requeue a running Job`:         "TestRemedy_StopHolder",
	`to free a lock, run kubectl distlock`:      "TestRevoke_JobHandsOver",
	`kubectl delete -n %s lockclaim %s`:         "TestRevoke_PrintsCommandThatFreesReservation",
	`if it is yours and its work has stopped`:   "TestRemedy_ForeignClaim",
	`before deleting the lock`:                  "TestRemedy_ForeignClaim",
	`to cancel, run %s`:                         "TestRemedy_CancelPause",
	`SuggestKubectl("wait"`:                     "TestRemedy_DeletePausedLock",
	`If the lock is paused`:                     "TestRemedy_DeletePausedLock",
	`held by a pause: run kubectl distlock`:     "TestTransitions_PauseCountsAsFree",
	`recreate the Job'`:                         "TestRemedy_RecreateJob",
	`recreate it with the annotation`:           "TestRemedy_RecreateJob",
	`--cascade=foreground`:                      "TestRemedy_RecreateJob",
	`kubectl distlock raise '`:                  "TestRemedy_RaiseAfterDeletion",
	`on the hub, run kubectl distlock raise`:    "TestDiagnosis_EachBlockageAndItsRemedy",
	`raise spec.capacity or add to spec.slots`:  "TestRemedy_TooManyPermits",
	`or raise --grace`:                          "TestRunOnce_BackgroundProcess",
	`stop, then delete this LockClaim`:          "TestRevoke_ClaimHoldsUntilDeleted",
	`recreate the LockClaim with a unique name`: "TestRemedy_OnceSetToTrue",
	`Suggest("fleet", "join"`:                   "TestHub_JoinLimitsMemberToOwnClaims",
	`revoke that in hub`:                        "TestHub_RevokeStopsMemberJob",
	`may start without their lock: apply`:       "TestAdoption_PoliciesDeletedAndRestored",
	`as kubectl distlock acquire`:               "TestGuardHolds_CallerOutsidePodMustUseClaim",
	`wrap the command in: kubectl distlock run`: "TestPlugin_RunAndCompletedByKubectl",
	`kubectl wait --for=jsonpath`:               "TestRemedy_WaitForRecord",
	`its workloads are gone, delete Lease`:      "TestHub_LeaseOfFormerCluster",
	`upgrade the hub`:                           "TestHub_OlderVersion",
	`add the hub's kubeconfig`:                  "TestHub_KubeconfigAddedLater",
	`delete keys whose run-once records`:        "TestAdmit_FullOfRecords",
	`run the same upgrade again`:                "TestChart_GateSwitchWithoutGap",
	`apply config/default, then delete`:         "TestGate_MigrationWithoutGap",
	`apply config/older instead`:                "TestInstall_WrongGateReported_Slow",
	`apply the CRDs of this version`:            "TestTimeline_WithoutHistoryCRD",
	`apply the CRDs and the roles`:              "TestRecorder_ResumesWhenCRDIsApplied",
	`apply config/crd of its version`:           "TestLargeToken_OlderCRDs_Slow",
	`too old to fail a Job`:                     "TestRemedy_FailWithOlderCRDs",
	`After a rollback of DistLock`:              "TestJobs_NoPodStartsWithoutItsToken",
	`apply the CronJob again`:                   "TestRemedy_CronJobChangedByWebhook",
	`apply again with --server-side when`:       "TestRemedy_CronJobWithoutCopy",
	`restore or recreate the Job instead`:       "TestRemedy_GatedPod",
	`to stop the pod, delete it`:                "TestRemedy_GatedPod",
	`release it first`:                          "TestNested_FailsOrReenters",
	`in the session: remove it`:                 "TestSession_ParentWithMaxHold",
}

var (
	// action matches a printed command, or an imperative that ends or replaces something.
	action = regexp.MustCompile(`Suggest(Kubectl)?\((?:"|slices|append\(\[]string{"delete)|kubectl [a-z]|to cancel, run|if it is yours|[.;:,] (?:or |then |and )?(?i:apply|delete|raise|recreate|release|revoke) `)
	// readOnly matches the commands that change nothing.
	readOnly = regexp.MustCompile(`(?:Suggest\("|kubectl (?:distlock )?)(?:describe|doctor|explain|fleet shows|get|key|timeline|ui|waiting)`)
	// notAdvice matches comments, help, and the syntax of the command line.
	notAdvice = regexp.MustCompile(`^\s*(?://|#|- name:|kubectl |trap )|Short:|Example:|Flags\(\)|COMMAND"|COMMAND:|"kubectl distlock ?"`)
)

// The advice of admission, the controller, the plugin and package lock has a test too.
func TestRemedies_OutsideThisPackage(t *testing.T) {
	var tests strings.Builder
	for _, file := range parse(t, true, "cmd", "controllers", "lock", "test") {
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok {
				tests.WriteString(f.Name.Name + "(")
			}
		}
	}
	lines := messageLines(t)
	all := strings.Join(lines, "\n")
	known := slices.Collect(maps.Keys(carriedOutBy))
	for _, part := range known {
		if !strings.Contains(all, part) {
			t.Errorf("nothing advises %q any more", part)
		}
	}
	for part, test := range carriedOutBy {
		if !strings.Contains(tests.String(), test+"(") {
			t.Errorf("%s, the test of %q, does not exist", test, part)
		}
	}
	for _, line := range lines {
		advises := action.MatchString(readOnly.ReplaceAllString(line, ""))
		if advises && !slices.ContainsFunc(known, func(part string) bool { return strings.Contains(line, part) }) {
			t.Errorf("test this advice, and add it to carriedOutBy: %s", line)
		}
	}
}

// messageLines returns the source lines that may be part of a message, each after the path of its file.
func messageLines(t *testing.T) (lines []string) {
	t.Helper()
	paths, _ := filepath.Glob("../../config/policy/*.yaml") // the pattern is valid
	paths = append(paths, "lock.go")
	for _, file := range parse(t, false, "cmd/kubectl-distlock", "controllers", "internal/lockerr", "internal/protocol", "lock") {
		paths = append(paths, file.path)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(content)) {
			hasText := strings.Contains(line, `"`) || strings.Contains(line, "Suggest(") || strings.HasSuffix(path, ".yaml")
			if hasText && !notAdvice.MatchString(line) {
				lines = append(lines, path+": "+strings.TrimSpace(line))
			}
		}
	}
	return lines
}
